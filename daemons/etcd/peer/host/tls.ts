import {
  checkServerIdentity,
  type PeerCertificate,
  type SecureContextOptions,
  type SecureVersion,
  type TlsOptions,
} from 'node:tls'
import type { ClientCertificate } from '#lib/http/request.ts'

/** The original's message for a valid certificate that is not a member's. Tools search for it. */
export const NOT_A_MEMBER = 'client certificate authentication failed'

/** `PeerTls` holds the TLS settings of the `--peer-…` flags. The caller reads the files. */
export interface PeerTls {
  /**
   * The PEM certificate with its intermediates, presented both as server and as client. It is undefined for a process
   * that only connects and presents none.
   */
  cert?: string | Buffer
  key?: string | Buffer
  /** The trusted CAs for both directions; Node's by default. */
  ca?: string | Buffer
  crl?: string | Buffer
  /** The allowed cipher suites in OpenSSL's notation; Node's by default. */
  ciphers?: string
  /** The range of allowed protocol versions; Node's by default. */
  minVersion?: SecureVersion
  maxVersion?: SecureVersion
  /** Connecting peers must present a certificate signed by `ca`. */
  clientCertAuth?: boolean
  /** Encrypts without verifying identities, as with automatic TLS. */
  skipsVerification?: boolean
  /** The only common name that members have. */
  allowedCommonName?: string
  /** The name or address that certificates of members must be made out for. */
  allowedHostname?: string
}

/** `serverOptions` returns the TLS options for listening. */
export function serverOptions(tls: PeerTls): TlsOptions {
  const asks = tls.clientCertAuth === true || mustCheck(tls)
  return { ...materials(tls), requestCert: asks, rejectUnauthorized: asks }
}

/** `PeerClientOptions` holds the certificates and trust settings for connecting. */
export interface PeerClientOptions extends SecureContextOptions {
  rejectUnauthorized: boolean
  checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

/** `clientOptions` returns the TLS options for connecting. */
export function clientOptions(tls: PeerTls): PeerClientOptions {
  const options = { ...materials(tls), rejectUnauthorized: tls.skipsVerification !== true }
  if (!mustCheck(tls)) return options
  return { ...options, checkServerIdentity: (host, certificate) => checkServer(tls, host, certificate) }
}

/** `isAllowed` tells whether the holder of a verified certificate may act as a member. */
export function isAllowed(tls: PeerTls | undefined, certificate: ClientCertificate | undefined): boolean {
  if (tls === undefined || !mustCheck(tls)) return true
  if (certificate === undefined) return false
  const { commonName, alternativeNames } = certificate
  if (tls.allowedCommonName !== undefined && tls.allowedCommonName !== commonName) return false
  if (tls.allowedHostname === undefined) return true
  const shown = { subject: { CN: commonName }, subjectaltname: alternativeNames } as PeerCertificate
  return checkServerIdentity(tls.allowedHostname, shown) === undefined
}

function mustCheck({ allowedCommonName, allowedHostname }: PeerTls): boolean {
  return allowedCommonName !== undefined || allowedHostname !== undefined
}

function checkServer(tls: PeerTls, host: string, certificate: PeerCertificate): Error | undefined {
  const problem = checkServerIdentity(host, certificate)
  if (problem !== undefined) return problem
  const { subject, subjectaltname: alternativeNames = '' } = certificate
  const name: unknown = subject?.CN
  const commonName = Array.isArray(name) ? String(name[0]) : String(name ?? '')
  if (isAllowed(tls, { commonName, alternativeNames })) return undefined
  return new Error(`the certificate of ${host} (CN ${commonName}) is not that of a member: ${NOT_A_MEMBER}`)
}

function materials({ cert, key, ca, crl, ciphers, minVersion, maxVersion }: PeerTls): SecureContextOptions {
  const own = cert === undefined || key === undefined ? {} : { cert, key }
  const trust = { ...(ca === undefined ? {} : { ca }), ...(crl === undefined ? {} : { crl }) }
  const versions = { ...(minVersion && { minVersion }), ...(maxVersion && { maxVersion }) }
  return { ...own, ...trust, ...versions, ...(ciphers === undefined ? {} : { ciphers }) }
}
