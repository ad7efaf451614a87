import assert from 'node:assert'
import {
  checkServerIdentity,
  type DetailedPeerCertificate,
  type PeerCertificate,
  type SecureContextOptions,
  type SecureVersion,
} from 'node:tls'
import type { ClientCheck, ServerTls } from '#lib/http/host/secure.ts'
import type { ClientCertificate } from '#lib/http/request.ts'
import { isValidForAddress } from '#lib/tls/host/address.ts'
import { isValidFor, namesOf } from '#lib/tls/host/names.ts'
import { readRevocationLists, revokedSerial } from '#lib/tls/revoked.ts'

/** The original's message for a valid certificate without an allowed name. Tools search for it. */
export const NOT_A_MEMBER = 'client certificate authentication failed'

/** `PeerTls` holds the TLS settings of the `--peer-…` flags. The caller reads the files. */
export interface PeerTls extends AllowedNames {
  /**
   * The PEM certificate with its intermediates, presented both as server and as client. It is undefined for a process
   * that only connects and presents none.
   */
  cert?: string | Buffer
  key?: string | Buffer
  /** Presented in place of `cert` and `key` when connecting. */
  outgoing?: { cert: string | Buffer; key: string | Buffer }
  /** The trusted CAs for both directions; Node's by default. */
  ca?: string | Buffer
  /** Revocation lists in PEM, for both directions. */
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
  /** A connecting peer's certificate must be made out for the address that it comes from. */
  verifiesAddress?: boolean
}

/** `AllowedNames` restricts who may connect. Each list that is given must have a name of the certificate. */
export interface AllowedNames {
  allowedCommonName?: string | readonly string[] | undefined
  /** Host names or addresses. */
  allowedHostname?: string | readonly string[] | undefined
}

/** `serverOptions` returns the TLS options for listening. */
export function serverOptions(tls: PeerTls): ServerTls {
  const asks = tls.clientCertAuth === true || mustCheck(tls)
  const options = { ...materials(tls), requestCert: asks, rejectUnauthorized: asks }
  if (tls.crl === undefined && tls.verifiesAddress !== true) return options
  const revoked = revocationCheck(tls.crl)
  const checkClient: ClientCheck = (certificate, address) =>
    revoked(certificate) ?? (tls.verifiesAddress ? checkAddress(certificate, address) : undefined)
  return { ...options, checkClient }
}

/** `PeerClientOptions` holds the certificates and trust settings for connecting. */
export interface PeerClientOptions extends SecureContextOptions {
  rejectUnauthorized: boolean
  checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

/** `clientOptions` returns the TLS options for connecting. */
export function clientOptions(tls: PeerTls): PeerClientOptions {
  const options = {
    ...materials({ ...tls, ...tls.outgoing }),
    rejectUnauthorized: tls.skipsVerification !== true,
  }
  if (!mustCheck(tls) && tls.crl === undefined) return options
  return { ...options, checkServerIdentity: (host, certificate) => checkServer(tls, host, certificate) }
}

/** `isAllowed` tells whether the holder of a verified certificate has one of the allowed names. */
export function isAllowed(
  tls: AllowedNames | undefined,
  certificate: ClientCertificate | undefined,
): boolean {
  if (tls === undefined || !mustCheck(tls)) return true
  if (certificate === undefined) return false
  const { allowedCommonName, allowedHostname } = tls
  if (allowedCommonName !== undefined && ![allowedCommonName].flat().includes(certificate.commonName))
    return false
  if (allowedHostname === undefined) return true
  return [allowedHostname].flat().some(host => isValidFor(host, certificate.alternativeNames))
}

/** `revocationCheck` returns a function that says why a certificate is refused, if the lists of `crl` have it. */
export function revocationCheck(
  crl: string | Buffer | undefined,
): (certificate: DetailedPeerCertificate) => string | undefined {
  if (crl === undefined) return () => undefined
  const lists = readRevocationLists(crl)
  assert(lists.length > 0, 'a revocation list is checked when its file is read')
  return certificate => {
    const serial = revokedSerial(lists, certificate)
    return serial === undefined ? undefined : `transport: certificate serial ${serial} revoked`
  }
}

function mustCheck({ allowedCommonName, allowedHostname }: AllowedNames): boolean {
  return allowedCommonName !== undefined || allowedHostname !== undefined
}

async function checkAddress(certificate: PeerCertificate, address: string): Promise<string | undefined> {
  const { alternativeNames } = namesOf(certificate)
  // A unix socket has no address.
  if (address === '' || (await isValidForAddress(address, alternativeNames))) return undefined
  return `tls: "${address}" does not match any of the certificate's names (${alternativeNames})`
}

/** `checkServer` refuses what the peer port refuses, because a member sends its data to those that it connects to. */
function checkServer(tls: PeerTls, host: string, certificate: PeerCertificate): Error | undefined {
  const problem = checkServerIdentity(host, certificate)
  if (problem !== undefined) return problem
  // Node passes the whole chain, although its types do not say so.
  const revoked = revocationCheck(tls.crl)(certificate as DetailedPeerCertificate)
  if (revoked !== undefined) return Object.assign(new Error(revoked), { code: 'CERT_REVOKED' })
  const names = namesOf(certificate)
  if (isAllowed(tls, names)) return undefined
  return new Error(
    `the certificate of ${host} (CN ${names.commonName}) is not that of a member: ${NOT_A_MEMBER}`,
  )
}

function materials({ cert, key, ca, ciphers, minVersion, maxVersion }: PeerTls): SecureContextOptions {
  const own = cert === undefined || key === undefined ? {} : { cert, key }
  const trust = ca === undefined ? {} : { ca }
  const versions = { ...(minVersion && { minVersion }), ...(maxVersion && { maxVersion }) }
  return { ...own, ...trust, ...versions, ...(ciphers === undefined ? {} : { ciphers }) }
}
