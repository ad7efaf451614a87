/**
 * Revocation lists are read here, and not given to OpenSSL. It refuses every certificate once a list is past its next
 * update, and all certificates of an authority that has no list. etcd refuses only those that are listed.
 */

import type { DetailedPeerCertificate } from 'node:tls'
import { GENERALIZED_TIME, INTEGER, SEQUENCE, UTC_TIME } from './der.ts'
import { type DerElement, elementsOf } from './der-reader.ts'

/** `RevocationList` holds what a check needs of a CRL (RFC 5280, 5.1). */
export interface RevocationList {
  /** The contents of the authority's name. */
  issuer: Buffer
  /** In the form of `serialOf`. */
  serials: ReadonlySet<string>
  /** Milliseconds since 1970; undefined for a list that names no next update. */
  nextUpdateMs: number | undefined
}

const PEM_LIST = /-----BEGIN X509 CRL-----([^-]*)-----END X509 CRL-----/g
const TIME = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/

/**
 * `readRevocationLists` reads the lists of a PEM text. Signatures are not verified, as in etcd: the file
 * is the operator's, and a list can only refuse.
 *
 * @returns no list if there is none, or if one is damaged
 */
export function readRevocationLists(file: string | Buffer): RevocationList[] {
  const blocks = [...file.toString().matchAll(PEM_LIST)].map(([, text]) => Buffer.from(text!, 'base64'))
  try {
    return blocks.map(readList)
  } catch (error) {
    if (error instanceof RangeError) return []
    throw error
  }
}

/** `revokedSerial` returns the serial number of a certificate in a verified chain that is listed, or undefined. */
export function revokedSerial(
  lists: readonly RevocationList[],
  certificate: DetailedPeerCertificate,
): string | undefined {
  const chain = chainOf(certificate).map(identityOf)
  for (const { issuer, serials } of lists) {
    // Each authority counts for itself, so a list says nothing of the other links of a chain. A list whose authority is
    // not recognized counts for all links, because a name has several encodings.
    const issued = chain.filter(link => link.issuer.equals(issuer))
    const listed = (issued.length > 0 ? issued : chain).find(({ serial }) => serials.has(serial))
    if (listed !== undefined) return listed.serial
  }
  return undefined
}

/** `chainOf` leaves out the root, which is trusted as such, and which Node links to itself. */
function chainOf(certificate: DetailedPeerCertificate): Buffer[] {
  const chain = [certificate.raw]
  let link: DetailedPeerCertificate | undefined = certificate.issuerCertificate
  for (; link !== undefined && link.issuerCertificate !== link; link = link.issuerCertificate)
    chain.push(link.raw)
  return chain
}

/** `identityOf` reads a certificate's issuer and serial number (RFC 5280, 4.1). */
function identityOf(der: Buffer): { issuer: Buffer; serial: string } {
  const fields = signedFields(der)
  // A certificate of version 1 does not begin with its version.
  const [serial, , issuer] = fields[0]?.tag === INTEGER ? fields : fields.slice(1)
  return { issuer: contentsOf(issuer, SEQUENCE), serial: serialOf(serial) }
}

function readList(der: Buffer): RevocationList {
  const fields = signedFields(der)
  // A list of version 1 does not begin with its version. All fields after thisUpdate are optional.
  const [, issuer, thisUpdate, ...rest] = fields[0]?.tag === INTEGER ? fields.slice(1) : fields
  if (timeOf(thisUpdate) === undefined) throw new RangeError('the list has no date')
  const revoked = rest.find(({ tag }) => tag === SEQUENCE)
  const entries = revoked === undefined ? [] : inside(revoked)
  return {
    issuer: contentsOf(issuer, SEQUENCE),
    serials: new Set(entries.map(entry => serialOf(inside(entry)[0]))),
    nextUpdateMs: timeOf(rest[0]),
  }
}

/** `signedFields` returns the fields that the signature of a certificate or a list covers. */
function signedFields(der: Buffer): DerElement[] {
  const [whole, ...more] = elementsOf(der)
  if (more.length > 0) throw new RangeError('bytes are left over')
  return inside(inside(whole)[0])
}

function inside(sequence: DerElement | undefined): DerElement[] {
  return elementsOf(contentsOf(sequence, SEQUENCE))
}

function contentsOf(element: DerElement | undefined, tag: number): Buffer {
  if (element?.tag !== tag) throw new RangeError('an element is missing')
  return element.contents
}

/** `serialOf` gives hex digits without leading zeros. */
function serialOf(element: DerElement | undefined): string {
  return contentsOf(element, INTEGER)
    .toString('hex')
    .replace(/^0+(?=.)/, '')
}

function timeOf(element: DerElement | undefined): number | undefined {
  if (element?.tag !== UTC_TIME && element?.tag !== GENERALIZED_TIME) return undefined
  const text = element.contents.toString('latin1')
  // A year of two digits is one from 1950 to 2049.
  const century = element.tag === GENERALIZED_TIME ? '' : text < '50' ? '20' : '19'
  const ms = Date.parse((century + text).replace(TIME, '$1-$2-$3T$4:$5:$6Z'))
  return Number.isNaN(ms) ? undefined : ms
}
