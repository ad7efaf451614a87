import { checkServerIdentity, type PeerCertificate } from 'node:tls'

/**
 * `isValidFor` tells whether a certificate is made out for a host name or an address. As in Go, only the alternative
 * names count, and never the common name.
 *
 * @param alternativeNames as Node gives them: `DNS:a.example, IP Address:10.0.0.1`
 */
export function isValidFor(host: string, alternativeNames: string): boolean {
  return checkServerIdentity(host, { subjectaltname: alternativeNames } as PeerCertificate) === undefined
}

/** `namesOf` returns a certificate's names; '' for those that it lacks. Of several common names, the first counts. */
export function namesOf(certificate: PeerCertificate): { commonName: string; alternativeNames: string } {
  const name: unknown = certificate.subject?.CN
  const commonName = Array.isArray(name) ? String(name[0]) : String(name ?? '')
  return { commonName, alternativeNames: certificate.subjectaltname ?? '' }
}
