/** TLS errors in the wording of Go's library. Operators know it from related programs, and tools search logs for it. */

const UNKNOWN_AUTHORITY = 'x509: certificate signed by unknown authority'
const OUT_OF_DATE = 'x509: certificate has expired or is not yet valid'
const NOT_TLS = 'tls: first record does not look like a TLS handshake'

/** Messages by Node's error code, which for certificates is OpenSSL's. */
const REFUSALS: ReadonlyMap<string, string> = new Map([
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_GET_ISSUER_CERT', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', UNKNOWN_AUTHORITY],
  ['SELF_SIGNED_CERT_IN_CHAIN', UNKNOWN_AUTHORITY],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', UNKNOWN_AUTHORITY],
  ['CERT_HAS_EXPIRED', OUT_OF_DATE],
  ['CERT_NOT_YET_VALID', OUT_OF_DATE],
  ['CERT_REVOKED', 'x509: certificate was revoked'],
  ['INVALID_PURPOSE', 'x509: certificate specifies an incompatible key usage'],
  ['ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE', "tls: client didn't provide a certificate"],
  ['ERR_SSL_WRONG_VERSION_NUMBER', NOT_TLS],
  ['ERR_SSL_PACKET_LENGTH_TOO_LONG', NOT_TLS],
  ['ERR_SSL_HTTP_REQUEST', NOT_TLS],
])

/** Alert names by their numbers in RFC 8446, 6. */
const ALERTS: ReadonlyMap<number, string> = new Map([
  [40, 'handshake failure'],
  [42, 'bad certificate'],
  [43, 'unsupported certificate'],
  [44, 'revoked certificate'],
  [45, 'expired certificate'],
  [46, 'unknown certificate'],
  [48, 'unknown certificate authority'],
  [49, 'access denied'],
  [70, 'protocol version not supported'],
  [71, 'insufficient security level'],
  [80, 'internal error'],
  [112, 'unrecognized name'],
  [116, 'certificate required'],
  [120, 'no application protocol'],
])
/** `ALERT` matches the end of OpenSSL's message about an alert from the peer. */
const ALERT = /SSL alert number (\d+)/

/** `refusalWords` says why a certificate or a handshake was refused here; undefined for a code that says nothing of TLS. */
export function refusalWords(code: string): string | undefined {
  return REFUSALS.get(code)
}

/** `alertWords` names the peer's alert, from the message of Node's error; undefined if the peer sent none. */
export function alertWords(message: string): string | undefined {
  const found = ALERT.exec(message)
  if (found === null) return undefined
  const number = Number(found[1])
  return `remote error: tls: ${ALERTS.get(number) ?? `alert(${number})`}`
}
