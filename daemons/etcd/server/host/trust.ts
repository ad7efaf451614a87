import type { TlsOptions } from 'node:tls'
import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import type { Config } from '../../config/config.ts'
import { demandsCertificates, isSelfMade } from '../../config/demand.ts'
import type { PeerTls } from '../../peer/host/tls.ts'
import type { Material } from './tls.ts'

/** `peerTlsOf` builds the TLS settings of the transport and the peer port; undefined if no flag sets any. */
export function peerTlsOf(
  material: Material,
  { peerTls: settings, ciphers, tlsVersions }: Config,
): PeerTls | undefined {
  const { cert, key, ca, crl } = material
  const skipsVerification = isSelfMade(settings)
  if (cert === undefined && ca === undefined && !skipsVerification) return undefined
  return {
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
    ...(ca === undefined ? {} : { ca }),
    ...(crl === undefined ? {} : { crl }),
    ...(ciphers === '' ? {} : { ciphers }),
    ...tlsVersions,
    clientCertAuth: demandsCertificates('peer', settings),
    skipsVerification,
    ...(settings.allowedCommonName === '' ? {} : { allowedCommonName: settings.allowedCommonName }),
    ...(settings.allowedHostname === '' ? {} : { allowedHostname: settings.allowedHostname }),
  }
}

/**
 * `clientFilesOf` returns the certificate and CAs for requests to https client ports. Without a client certificate, the
 * process presents its peer certificate and trusts the peer CA, as the original does.
 */
export function clientFilesOf({ clientTls }: Config, client: Material, peer: Material): TlsFiles | undefined {
  const hasOwn = clientTls.certFile !== ''
  const { cert, key } = hasOwn || peer.cert === undefined ? client : peer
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
): TlsOptions | undefined {
  const { cert, key, ca, crl } = material
  if (cert === undefined || key === undefined) return undefined
  const asks = demandsCertificates('client', clientTls)
  return {
    cert,
    key,
    ...(ca === undefined ? {} : { ca }),
    ...(crl === undefined ? {} : { crl }),
    ...(ciphers === '' ? {} : { ciphers }),
    ...tlsVersions,
    requestCert: asks,
    rejectUnauthorized: asks,
  }
}
