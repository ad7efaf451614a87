import { decodeText } from '#lib/text/decode.ts'
import { type Builder, NotJson, scanJson } from '#lib/text/json-scan.ts'
import { placeOf, replaceEach } from '#lib/text/pieces.ts'
import type { Finding, Format } from '../plan/report.ts'
import { type Cause, FENCE, whyUnknown } from './unknown.ts'
import { Unpacker } from './unpack.ts'

/** The size limit of user data, packed or unpacked. Platforms allow far less. */
export const USER_DATA_BYTES_MAX = 16 * 1024 * 1024
/** Larger JSON is recognized by its text alone. */
const SNIFFED_VALUES_MAX = 10_000
const GZIP = [0x1f, 0x8b]
/** `ABOVE` matches the text allowed before the header: white space, and the `---` that YAML tools add. */
const ABOVE = /^\s*(---[ \t]*\n\s*)?/
const SCRIPT = /^\s*#!/
/** Other systems want exactly `#cloud-config`, at the very start. */
const HEADER = /^#[ \t]*cloud-config[ \t]*$/i
/** Keys at the left margin, in quotes or not; within a block of text every line is indented. */
const VARIANT_KEY = /^(['"]?)variant\1[ \t]*:/m
/** A Container Linux Config has no `version` key. */
const VERSION_KEY = /^(['"]?)version\1[ \t]*:/m
const CONTAINER_LINUX_KEY =
  /^(['"]?)(passwd|storage|systemd|networkd|ignition|etcd|flannel|docker|update|locksmith)\1[ \t]*:/m
const CLOUD_CONFIG_KEY =
  /^(['"]?)(hostname|ssh[-_]authorized[-_]keys|users|write[-_]files|manage[-_]etc[-_]hosts|coreos)\1[ \t]*:/m

export interface Sniffed {
  format: Format
  /** Unpacked; empty if it is not text. */
  text: string
  /** Set if `text` has one character for each byte, which happens only for a script that is not UTF-8. */
  isLatin1?: true
  /** `problem` says why the format was not recognized. Set only with the format `unknown`. */
  problem?: Cause
  /** Mistakes in the first lines that still leave the format clear. */
  findings: Finding[]
}

/**
 * `sniff` finds the format of user data by its first line or its content (docs/protocols/provisioning.md, "Formats").
 * It first unpacks gzip, and reads text however it was saved.
 */
export function sniff(bytes: Uint8Array): Sniffed {
  const unknown = (problem: Cause): Sniffed => ({ format: 'unknown', text: '', problem, findings: [] })
  const plain = unpack(bytes)
  if (typeof plain === 'string') return unknown({ message: plain, line: 1, column: 1 })
  const decoded = decodeText(plain)
  if ('text' in decoded) return sniffText(decoded.text)
  const latin1 = Buffer.from(plain).toString('latin1')
  // Bash runs a script with comments in any encoding, or with binary data appended.
  if (latin1.startsWith('#!')) {
    const text = latin1.includes('\0') ? latin1 : replaceEach(latin1, /\r\n/g, '\n')
    return { format: 'script', text, isLatin1: true, findings: [] }
  }
  const { problem, line, column } = decoded
  return unknown({ message: problem, line, column })
}

function sniffText(text: string): Sniffed {
  const known = (format: Format, findings: Finding[] = []): Sniffed => ({ format, text, findings })
  if (text.trim() === '') return known('empty')
  if (SCRIPT.test(text)) return known('script')
  const above = ABOVE.exec(text)![0]
  const first = text.slice(above.length).split('\n', 1)[0]!
  const hasCloudConfigKeys = CLOUD_CONFIG_KEY.test(text)
  const hasSections = CONTAINER_LINUX_KEY.test(text) && !hasCloudConfigKeys
  const isButane = (VARIANT_KEY.test(text) && !hasCloudConfigKeys) || (hasSections && VERSION_KEY.test(text))
  const isContainerLinux = hasSections && !isButane
  const unknown = (): Sniffed => ({
    format: 'unknown',
    text,
    problem: whyUnknown(text, hasCloudConfigKeys),
    findings: [],
  })
  // Text in a Markdown fence is rejected, whatever it contains.
  if (FENCE.test(first)) return unknown()
  if (HEADER.test(first)) {
    const { line } = placeOf(text, above.length)
    const warning = (message: string): Finding[] => [
      { severity: 'warning', message, path: '', line, column: 1 },
    ]
    if (isButane) return known('butane', warning('this is Butane and not a cloud-config: remove this line'))
    if (isContainerLinux)
      return known(
        'container-linux',
        warning('this is a Container Linux Config and not a cloud-config: remove this line'),
      )
    const isExact = above === '' && first.trimEnd() === '#cloud-config'
    return known(
      'cloud-config',
      isExact ? [] : warning('the first line must be "#cloud-config" for other systems'),
    )
  }
  if (/^\s*\{/.test(text) && isIgnition(text)) return known('ignition')
  if (isButane) return known('butane')
  if (isContainerLinux) return known('container-linux')
  return unknown()
}

/** `isIgnition` also accepts broken JSON that mentions Ignition, so that its error is reported with a line. */
function isIgnition(text: string): boolean {
  const builder: Builder<unknown> = {
    scalar: (text, isString) => (isString ? text : JSON.parse(text)),
    list: items => items,
    map: members => Object.fromEntries(members.map(({ key, value }) => [key, value])),
    repeated: () => undefined,
  }
  let value: unknown
  try {
    value = scanJson(text, builder, SNIFFED_VALUES_MAX)
  } catch (error) {
    if (!(error instanceof NotJson)) throw error
    return /"ignition(Version)?"\s*:/.test(text)
  }
  // A missing version still counts as Ignition, which gives a better error than an unknown format.
  const { ignitionVersion, ignition } = value as { ignitionVersion?: unknown; ignition?: unknown }
  return Number.isInteger(ignitionVersion) || (typeof ignition === 'object' && ignition !== null)
}

/** `unpack` returns the bytes, gunzipped if necessary, or an error message. */
function unpack(bytes: Uint8Array): Uint8Array | string {
  const tooMuch = `more than ${USER_DATA_BYTES_MAX / 1024 / 1024} MiB`
  if (bytes.length > USER_DATA_BYTES_MAX) return tooMuch
  if (bytes[0] !== GZIP[0] || bytes[1] !== GZIP[1]) return bytes
  const plain = new Unpacker(USER_DATA_BYTES_MAX).unpack(bytes)
  if (plain === 'invalid') return 'invalid gzip data'
  return plain === 'too large' ? tooMuch : plain
}
