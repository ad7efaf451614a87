import type { Flags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import { allowsTls12 } from './ciphers.ts'
import type { Config, PeerTlsSettings, TlsSettings, TlsVersions } from './config.ts'
import { demandsCertificates, isSelfMade, restrictionsOf } from './demand.ts'
import { isEncrypted } from './urls.ts'
import { allowList, choice } from './values.ts'

/** The year of a certificate has four digits. */
const VALIDITY_YEARS_MAX = 5000

type Port = 'client' | 'peer'

/** `readTlsSettings` builds the settings of a port from its flags. */
export function readTlsSettings(flags: Flags, port: Port): PeerTlsSettings {
  const prefix = prefixOf(port)
  return {
    certFile: flags.text(`${prefix}cert-file`),
    keyFile: flags.text(`${prefix}key-file`),
    clientCertFile: flags.text(`${prefix}client-cert-file`),
    clientKeyFile: flags.text(`${prefix}client-key-file`),
    clientCertAuth: flags.on(`${prefix}client-cert-auth`),
    trustedCaFile: flags.text(`${prefix}trusted-ca-file`),
    crlFile: flags.text(`${port}-crl-file`),
    autoTls: flags.on(`${prefix}auto-tls`),
    autoTlsYears: Math.min(flags.number('self-signed-cert-validity'), VALIDITY_YEARS_MAX),
    allowedCommonName: allowList(flags, `${port}-cert-allowed-cn`).join(','),
    allowedHostname: allowList(flags, `${port}-cert-allowed-hostname`).join(','),
    verifiesAddress: port === 'peer' && !flags.on('peer-skip-client-san-verification'),
  }
}

/** `readTlsVersions` reads `--tls-min-version` and `--tls-max-version`. */
export function readTlsVersions(flags: Flags): TlsVersions {
  const versions: TlsVersions = {}
  for (const [bound, flag] of [
    ['minVersion', 'tls-min-version'],
    ['maxVersion', 'tls-max-version'],
  ] as const) {
    if (flags.given(flag) && flags.text(flag) !== '')
      versions[bound] = choice(flags, flag, ['TLS1.2', 'TLS1.3']) === 'TLS1.2' ? 'TLSv1.2' : 'TLSv1.3'
  }
  if (versions.minVersion === 'TLSv1.3' && versions.maxVersion === 'TLSv1.2')
    throw new UserError('min version (TLS1.3) is greater than max version (TLS1.2)')
  return versions
}

/**
 * `checkTls` rejects TLS settings that are incomplete, or that restrict access and could not be enforced.
 *
 * @throws UserError with the original's words where it has any
 */
export function checkTls(config: Config): void {
  const { listenClientUrls, listenClientHttpUrls = [], listenMetricsUrls, listenPeerUrls } = config
  checkPort('client', config.clientTls, [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls])
  checkPort('peer', config.peerTls, listenPeerUrls)
  if (config.tlsVersions?.maxVersion === 'TLSv1.2' && !allowsTls12(config.ciphers))
    throw new UserError('--cipher-suites has no suite for --tls-max-version TLS1.2')
}

function checkPort(port: Port, tls: TlsSettings, urls: readonly string[]): void {
  const prefix = prefixOf(port)
  const { certFile, keyFile, clientCertFile = '', clientKeyFile = '' } = tls
  if ((certFile === '') !== (keyFile === ''))
    throw new UserError(`KeyFile and CertFile must both be present[key: ${keyFile}, cert: ${certFile}]`)
  if ((clientCertFile === '') !== (clientKeyFile === ''))
    throw new UserError(`--${prefix}client-cert-file and --${prefix}client-key-file must both be present`)
  if (tls.clientCertAuth && tls.trustedCaFile === '' && !tls.autoTls)
    throw new UserError(`--${prefix}client-cert-auth needs --${prefix}trusted-ca-file`)
  const url = urls.find(isEncrypted)
  if (url === undefined) return
  if (certFile === '' && !tls.autoTls)
    throw new UserError(
      `TLS key/cert (--${prefix}cert-file, --${prefix}key-file) must be provided for ${port} url ${url} with HTTPS scheme`,
    )
  if (isSelfMade(tls) && tls.autoTlsYears === 0)
    throw new UserError('--self-signed-cert-validity must be at least 1 year')
  checkEnforced(port, tls)
}

/** `checkEnforced` refuses restrictions on a port that asks for no certificate, and so would let everybody in. */
function checkEnforced(port: Port, tls: TlsSettings): void {
  // Allowed names make the peer port ask. Without a CA file, the machine's authorities count.
  const asksForNames = port === 'peer' && Boolean(tls.allowedCommonName || tls.allowedHostname)
  if (demandsCertificates(port, tls) || asksForNames) return
  if (tls.trustedCaFile !== '')
    throw new UserError(
      '--peer-trusted-ca-file cannot be enforced with --peer-auto-tls, whose certificates no CA has signed',
      'give --peer-cert-file and --peer-key-file, or leave the file out',
    )
  const [restriction] = restrictionsOf(port, tls)
  if (restriction !== undefined)
    throw new UserError(
      `${restriction} needs --${prefixOf(port)}trusted-ca-file`,
      'without it nobody is asked for a certificate',
    )
}

function prefixOf(port: Port): string {
  return port === 'peer' ? 'peer-' : ''
}
