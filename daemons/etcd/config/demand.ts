import type { PeerTlsSettings, TlsSettings } from './config.ts'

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

/** `restrictionsOf` names the given flags that refuse some of the certificates that a port's authorities have signed. */
export function restrictionsOf(
  port: 'client' | 'peer',
  tls: TlsSettings & Partial<PeerTlsSettings>,
): string[] {
  return [
    ...(tls.crlFile ? [`--${port}-crl-file`] : []),
    ...(tls.allowedCommonName ? [`--${port}-cert-allowed-cn`] : []),
    ...(tls.allowedHostname ? [`--${port}-cert-allowed-hostname`] : []),
    ...(tls.verifiesAddress ? ['--peer-skip-client-san-verification=false'] : []),
  ]
}

/** `isSelfMade` tells whether a port has a certificate that the server makes itself. */
export function isSelfMade({ autoTls, certFile }: TlsSettings): boolean {
  return autoTls && certFile === ''
}
