// The host names of routes and certificates.

const HOST = /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/
const LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/
/** Endings that are reserved, or that private networks use and the public DNS does not have. */
const PRIVATE =
  /\.(localhost|local|localdomain|internal|intranet|private|lan|home|corp|test|invalid|alt|onion|arpa)$/
/** RFC 2606 keeps these for manuals, ours too. */
const EXAMPLE = /(^|\.)example(\.(com|net|org))?$/

/** `normalHost` writes a name as a browser sends it: in lower case and punycode, without a last dot. */
export function normalHost(text: string): string | undefined {
  // A URL would also read `@`, `%`, `:` and numbers in its own way, so it gets only names that need punycode.
  const isInternational = /\P{ASCII}/u.test(text) && /^(\P{ASCII}|[\w.-])+$/u.test(text)
  const ascii = isInternational ? (URL.parse(`http://${text}`)?.hostname ?? '') : text
  const host = ascii.toLowerCase().replace(/\.$/, '')
  return HOST.test(host) ? host : undefined
}

/** `isWildcardHost` tells whether a host stands for all with one more label. */
export function isWildcardHost(host: string): boolean {
  return host.startsWith('*.')
}

/** `wildcardOver` returns the wildcard that covers a host, which may be that host. A single label has none. */
export function wildcardOver(host: string): string | undefined {
  return host.includes('.') ? `*${host.slice(host.indexOf('.'))}` : undefined
}

/** `hasValidLabels` tells whether DNS can have a normal host. */
export function hasValidLabels(host: string): boolean {
  return host
    .replace(/^\*\./, '')
    .split('.')
    .every(label => LABEL.test(label))
}

/** `isPrivateHost` tells whether a name cannot be in the public DNS, so that no public authority certifies it. */
export function isPrivateHost(host: string): boolean {
  return !host.includes('.') || /\.\d+$/.test(host) || PRIVATE.test(host)
}

/** `isExampleHost` tells whether a name was copied from a manual. */
export function isExampleHost(host: string): boolean {
  return EXAMPLE.test(host)
}
