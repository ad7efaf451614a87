import { parse } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import { printable } from '#lib/printable.ts'
import { sortFindings } from '../../../daemons/cloudinit/cloudconfig/render.ts'
import { readSettings } from '../../../daemons/cloudinit/cloudinit-flags.ts'
import { Reader } from '../../../daemons/cloudinit/host/reader.ts'
import { NO_METADATA } from '../../../daemons/cloudinit/metadata/metadata.ts'
import type { Finding } from '../../../daemons/cloudinit/plan/report.ts'
import { USER_DATA_BYTES_MAX } from '../../../daemons/cloudinit/source/host/files.ts'
import { readStdin } from '../../host/stdin.ts'
import type { OemFile } from '../../kits/host/oem.ts'

export interface UserData {
  /** A part of the image's name, so that the images of several files can lie side by side. */
  label: string
  file: OemFile
  encryptsState?: true
}

/** Machines tell the language by the content, whatever this name says. */
const OEM_PATH = 'cloud-config.yml'
/** An OVA is a tar archive, whose names have 100 characters at most. */
const LABEL_CHARACTERS_MAX = 32

/**
 * Reads user data once, since it may come through a pipe, and checks it with the reader of `orlop validate`.
 *
 * @param path `-` is the standard input
 * @throws UserError for a file that a machine would refuse, or that configures nothing
 */
export async function readUserData(path: string, warn: (line: string) => void): Promise<UserData> {
  const bytes =
    path === '-'
      ? await readStdin(USER_DATA_BYTES_MAX)
      : await readBounded(path, { bytesMax: USER_DATA_BYTES_MAX })
  const call = readSettings(['--validate'])
  if (call.kind !== 'run') throw new Error(`--validate was read as ${call.kind}`)
  const found = {
    source: 'flag' as const,
    place: path,
    userData: bytes,
    metadata: NO_METADATA,
    networkFiles: [],
  }
  const {
    format,
    findings,
    plan,
    notes = [],
  } = await new Reader(call.settings, warn).read(found, NO_METADATA)
  if (format === 'empty')
    throw new UserError(`${path} is empty`, 'name a configuration, or leave --user-data out')
  const all = sortFindings([...findings, ...notes])
  const first = all.find(({ severity }) => severity === 'error')
  for (const finding of all) if (finding !== first) warn(describe(path, finding))
  if (first !== undefined) {
    const advice = 'convert it first, by `coreos-cloudinit --convert ignition --files-dir DIR`'
    throw new UserError(
      describe(path, first),
      first.message.includes('--files-dir') ? advice : 'nothing was built',
    )
  }
  const words = parse(path).name.match(/[A-Za-z0-9_]+/g) ?? ['user-data']
  return {
    label: words.join('-').slice(0, LABEL_CHARACTERS_MAX),
    file: { path: OEM_PATH, bytes, mode: 0o600 },
    ...(plan.steps.some(({ kind }) => kind === 'encrypted-state') && { encryptsState: true }),
  }
}

function describe(path: string, { line, column, severity, message }: Finding): string {
  const place = [path, line, line && column].filter(part => part !== 0).join(':')
  return printable(`${place}: ${severity}: ${message}`)
}
