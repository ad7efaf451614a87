import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import type { ClientCheck, ServerTls } from '#lib/http/host/secure.ts'
import { namesOf } from '#lib/tls/host/names.ts'
import type { Config, TlsSettings } from '../../config/config.ts'
import { demandsCertificates, isSelfMade, restrictionsOf } from '../../config/demand.ts'
import {
  type AllowedNames,
  isAllowed,
  NOT_A_MEMBER,
  type PeerTls,
  revocationCheck,
} from '../../peer/host/tls.ts'
import type { Material } from './tls.ts'

/** `peerTlsOf` builds the TLS settings of the transport and the peer port; undefined if no flag sets any. */
export function peerTlsOf(
  material: Material,
  { peerTls: settings, ciphers, tlsVersions }: Config,
): PeerTls | undefined {
  const { cert, key, ca, crl, outgoing } = material
  const skipsVerification = isSelfMade(settings)
  const allowed = allowedNamesOf(settings)
  const given = [cert, ca, crl, outgoing, ...Object.values(allowed)]
  if (given.every(value => value === undefined) && !skipsVerification) return undefined
  return {
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
    ...(outgoing === undefined ? {} : { outgoing }),
    ...(ca === undefined ? {} : { ca }),
    ...(crl === undefined ? {} : { crl }),
    ...(ciphers === '' ? {} : { ciphers }),
    ...tlsVersions,
    clientCertAuth: demandsCertificates('peer', settings),
    skipsVerification,
    verifiesAddress: settings.verifiesAddress === true,
    ...allowed,
  }
}

/**
 * `clientFilesOf` returns the certificate and CAs for requests to https client ports. Without a client certificate, the
 * process presents its peer certificate and trusts the peer CA, as the original does.
 */
export function clientFilesOf({ clientTls }: Config, client: Material, peer: Material): TlsFiles | undefined {
  const hasOwn = clientTls.certFile !== '' || client.outgoing !== undefined
  const source = hasOwn || (peer.outgoing ?? peer.cert) === undefined ? client : peer
  const { cert, key } = source.outgoing ?? source
  const authorities = (hasOwn ? [client.ca] : [client.ca, peer.ca]).filter(ca => ca !== undefined)
  const skipVerify = isSelfMade(clientTls)
  if (cert === undefined && authorities.length === 0 && !skipVerify) return undefined
  return {
    ca: authorities.length === 0 ? undefined : authorities.join('\n'),
    cert: cert?.toString(),
    key: key?.toString(),
    skipVerify,
  }
}

/** `clientPortOptions` returns the client port's TLS options, or undefined if it has no certificate. */
export function clientPortOptions(
  material: Material,
  { clientTls, ciphers, tlsVersions }: Config,
): ServerTls | undefined {
  const { cert, key, ca, crl } = material
  if (cert === undefined || key === undefined) return undefined
  const asks = demandsCertificates('client', clientTls)
  const isRestricted = crl !== undefined || restrictionsOf('client', clientTls).length > 0
  return {
    cert,
    key,
    ...(ca === undefined ? {} : { ca }),
    ...(ciphers === '' ? {} : { ciphers }),
    ...tlsVersions,
    requestCert: asks,
    rejectUnauthorized: asks,
    ...(isRestricted ? { checkClient: clientCheck(crl, allowedNamesOf(clientTls)) } : {}),
  }
}

/** `clientCheck` runs in the handshake, so that it holds for HTTP, gRPC and metrics alike. */
function clientCheck(crl: Buffer | undefined, allowed: AllowedNames): ClientCheck {
  const revoked = revocationCheck(crl)
  return certificate =>
    revoked(certificate) ?? (isAllowed(allowed, namesOf(certificate)) ? undefined : NOT_A_MEMBER)
}

function allowedNamesOf({ allowedCommonName = '', allowedHostname = '' }: TlsSettings): AllowedNames {
  return {
    ...(allowedCommonName === '' ? {} : { allowedCommonName: oneOrMany(allowedCommonName) }),
    ...(allowedHostname === '' ? {} : { allowedHostname: oneOrMany(allowedHostname) }),
  }
}

/** One name stays a string, which is all that callers of `peerTlsOf` from before the lists can read. */
function oneOrMany(names: string): string | string[] {
  return names.includes(',') ? names.split(',') : names
}
