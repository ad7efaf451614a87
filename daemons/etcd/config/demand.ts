import type { TlsSettings } from './config.ts'

/**
 * `demandsCertificates` tells whether clients of a TLS port must present a certificate. As in the original, a trusted
 * CA file alone requires one, because a listener has no other use for it.
 *
 * Certificates that members make themselves (`--peer-auto-tls`) are self-signed, so a CA file alone requires nothing of
 * members that have only those.
 */
export function demandsCertificates(port: 'client' | 'peer', tls: TlsSettings): boolean {
  if (tls.clientCertAuth) return true
  return tls.trustedCaFile !== '' && !(port === 'peer' && isSelfMade(tls))
}

/** `isSelfMade` tells whether a port has a certificate that the server makes itself. */
export function isSelfMade({ autoTls, certFile }: TlsSettings): boolean {
  return autoTls && certFile === ''
}
