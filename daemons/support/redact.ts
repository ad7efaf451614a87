// The second line of defence. The first is that parts.ts and journal.ts take only named fields of named sources.

import { printable } from '#lib/printable.ts'

/** Marks removed text in the bundle. */
export const HIDDEN = '[hidden]'
/** Longer lines are cut before any pattern runs on them, which bounds the cost of a line. */
const LINE_LENGTH_MAX = 2000

/** Kernel arguments that are shown with their values. Of all others the value is hidden. */
const PLAIN_ARGUMENTS = new Set(
  `BOOT_IMAGE initrd console panic oops gpt edd quiet loglevel ro rw audit transparent_hugepage rootfstype
  systemd.show_status systemd.unit emergency rescue single debug nomodeset nosmt noapic nolapic acpi pci iommu intel_iommu
  amd_iommu mitigations mem maxcpus net.ifnames modprobe.blacklist module_blacklist orlop.slot orlop.tries orlop.roothash
  orlop.salt orlop.datablocks orlop.lastresort orlop.reset coreos.autologin coreos.oem.id coreos.configdrive
  coreos.first_boot`.split(/\s+/),
)
const URL = /\b([a-z][a-z0-9+.-]{0,20}:\/\/)([^\s"]*)/gi
/** Addresses of these schemes name only a socket or a file. */
const LOCAL_SCHEME = /^(unix|file|fd):/i
const SECRET_SETTING =
  /((?:(?<!by)pass(?:word|wd|phrase)?|secret|token|credentials?|authorization|(?:api|access|private|secret)[_-]?key)\\?["']?(?:=|: ?)).*/i

/** Keeps the names of kernel arguments, and the values of those that are known to hold no secret. */
export function redactArguments(line: string): string {
  const words = line.match(/(?:[^\s"]|"[^"]*"?)+/g) ?? []
  return words
    .map(word => {
      const [name = ''] = word.split('=', 1)
      if (PLAIN_ARGUMENTS.has(name)) return word
      // A word that ends in = may be base64.
      return /^[\w.-]{1,40}=[^=]/.test(word) ? `${name}=${HIDDEN}` : HIDDEN
    })
    .join(' ')
}

/** Keeps scheme, host and port of each URL. Passwords come before the host, and tokens after it. */
function redactUrls(line: string): string {
  return line.replaceAll(URL, (whole: string, scheme: string, rest: string) => {
    if (LOCAL_SCHEME.test(scheme)) return whole
    const [, address = '', end = ''] = /^(.*?)([,.:;)'\\]{0,4})$/.exec(rest) ?? []
    const redacted = address.split(/,(?=https?:\/\/)/).map((one, index) => {
      const prefix = index === 0 ? scheme : one.slice(0, one.indexOf('//') + 2)
      const after = index === 0 ? one : one.slice(prefix.length)
      // An @ behind a slash is either part of a token or the end of a password with a slash: neither side is safe.
      if (/[/?#].*@/.test(after)) return `${prefix}${HIDDEN}`
      const [, host = '', path = ''] = /^([^/?#]*)(.*)$/.exec(after.slice(after.lastIndexOf('@') + 1)) ?? []
      return `${prefix}${host}${path.length > 1 ? `/${HIDDEN}` : path}`
    })
    return redacted.join(',') + end
  })
}

/** Makes one line fit for the bundle: bounded, printable, and without the usual forms of credentials. */
export function redact(line: string): string {
  // The cut is at a blank: half of a URL could show its password as a host name.
  const short =
    line.length > LINE_LENGTH_MAX
      ? `${line.slice(0, Math.max(0, line.lastIndexOf(' ', LINE_LENGTH_MAX)))} [cut]`
      : line
  return redactUrls(short.split('\t').map(printable).join('\t'))
    .replaceAll(/(?<![^\s/=,"'])[^\s/:@=,"']+:[^\s@]+@(?!sha256:)/g, `${HIDDEN}@`)
    .replace(SECRET_SETTING, `$1${HIDDEN}`)
}

/** Hides all from the first quotation mark to the last, since programs quote their input, and that may hold marks too. */
export function redactQuoted(line: string): string {
  // An apostrophe inside a word opens no quotation.
  const first = line.search(/["`]|(?<![A-Za-z])'/)
  if (first < 0) return line
  const last = line.lastIndexOf(line[first]!)
  const rest = last > first ? line.slice(last + 1) : ''
  return `${line.slice(0, first)}${HIDDEN}${rest.replace(/["'`].*/s, HIDDEN)}`
}

/** Hides all that looks like the mesh's secret or a key of WireGuard. Elsewhere such words are digests and ids. */
export function redactKeys(line: string): string {
  return line.replaceAll(/[0-9a-f]{64,}|[a-z0-9+/]{43}=/gi, HIDDEN)
}

/** Redacts a message of the kernel, which repeats its command line in several forms. */
export function redactKernel(message: string): string {
  const [, label, words] = /^(.*?(?:command line|cmdline)[^:"]*: )(.*)$/is.exec(message) ?? []
  if (label !== undefined) return label + redactArguments(words ?? '')
  // It lists the arguments and the environment of init in lines of their own.
  if (/^ {4}\S/.test(message)) return `    ${redactArguments(message)}`
  return /command line|parameter|early option/i.test(message) ? redactQuoted(message) : message
}
