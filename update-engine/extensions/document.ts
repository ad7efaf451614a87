import { UserError } from '#lib/errors.ts'
import { Fields, SHA256 } from '../release/fields.ts'
import { parseStrict } from '../release/json.ts'
import { VERSION } from '../release/version.ts'
import { treeBytes, VERITY_BLOCK, type VerityParameters } from '../slots/verity.ts'
import { NEED } from './needs.ts'

export const EXTENSION_TYPE = 'application/vnd.orlop.extension+json'
/** An extension's name is used for a folder, a file and a part of a unit's state. */
export const EXTENSION_NAME = /^[a-z0-9][a-z0-9-]{0,31}$/

const BLOCKS_MAX = (16 * 1024 ** 3) / VERITY_BLOCK
const LIST_MAX = 512
const UNIT = /^[A-Za-z0-9:_.\\@-]{1,200}\.(service|socket|target|timer|path|mount|automount|slice|swap)$/
const PACKAGE = /^[a-z0-9][a-z0-9+.-]+ [A-Za-z0-9.+:~-]+$/

/** The document of an extension: signed, and the last thing in its file. */
export interface Extension {
  type: 'extension'
  name: string
  /** The one system version that the extension fits. */
  version: string
  arch: string
  summary: string
  /** The verity parameters of the erofs at the start of the file. The hash tree follows it directly. */
  verity: VerityParameters
  /** Units that are started with it. */
  units: string[]
  /** Packages beyond the image's, each with its version behind a blank. */
  packages: string[]
  /** The parts of the system that it needs, see `NEED`. Absent when there are none. */
  needs?: string[]
}

/** Bytes of the erofs with its hash tree. */
export function imageBytes({ dataBlocks }: VerityParameters): number {
  return dataBlocks * VERITY_BLOCK + treeBytes(dataBlocks)
}

/** Reads the document, whose signatures the caller has verified. @throws UserError */
export function decodeExtension(payload: Uint8Array, what: string): Extension {
  return extensionIn(new Fields(parseStrict(payload, what), what))
}

/** The same, as part of another document. @throws UserError */
export function extensionIn(fields: Fields): Extension {
  fields.text('type', /^extension$/, '"extension"')
  const verity = fields.object('verity')
  return {
    type: 'extension',
    name: fields.text('name', EXTENSION_NAME, 'the name of an extension'),
    version: fields.text('version', VERSION, 'a version'),
    arch: fields.text('arch', /^[a-z0-9_]{1,32}$/, 'an architecture'),
    summary: fields.text('summary', /^[^\p{Cc}]{0,120}$/u, 'one line'),
    verity: {
      rootHash: verity.text('rootHash', SHA256, 'a hash, 64 hex digits'),
      salt: verity.text('salt', SHA256, '64 hex digits'),
      dataBlocks: verity.integer('dataBlocks', 1, BLOCKS_MAX),
    },
    units: fields.texts('units', LIST_MAX, UNIT, 'the name of a unit'),
    packages: fields.texts('packages', LIST_MAX, PACKAGE, 'a package with its version'),
    ...(fields.has('needs') ? { needs: fields.texts('needs', LIST_MAX, NEED, 'a program or a module') } : {}),
  }
}

/** @throws UserError when the system that runs is not the one that the extension was made for */
export function checkFits(extension: Extension, system: { version: string; arch: string }): void {
  const { name, version, arch } = extension
  if (arch !== system.arch)
    throw new UserError(`extension ${name} is for ${arch}, and this machine is ${system.arch}`)
  if (version !== system.version)
    throw new UserError(
      `extension ${name} fits version ${version} of the system, and this machine runs ${system.version}`,
      `build it with \`orlop extension build ${name} --version ${system.version}\``,
    )
}
