import { errorCode } from '../errors.ts'

/**
 * Codes of OpenSSL and Node for a certificate that is rejected. One that is not valid yet is not among them: the clock
 * of a machine may be set a moment after its start.
 */
const REFUSALS = new Set([
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'CERT_UNTRUSTED',
  'CERT_HAS_EXPIRED',
  'CERT_REVOKED',
  'CERT_REJECTED',
  'CERT_SIGNATURE_FAILURE',
  'CERT_CHAIN_TOO_LONG',
  'INVALID_CA',
  'INVALID_PURPOSE',
  'PATH_LENGTH_EXCEEDED',
  'ERR_TLS_CERT_ALTNAME_INVALID',
])

/**
 * `certificateFault` says why a server's certificate was rejected, or returns undefined for any other error. A retry
 * does not help, so callers report the text and give up.
 */
export function certificateFault(error: unknown): string | undefined {
  if (!(error instanceof Error) || !REFUSALS.has(errorCode(error) ?? '')) return undefined
  // After the semicolon, Node suggests one of its own command line options.
  return `its certificate is rejected: ${error.message.split(';', 1)[0]}`
}

/** `CERTIFICATE_HINT` advises the user after a rejected certificate. */
export const CERTIFICATE_HINT = 'is the address right, and is its CA in /etc/ssl/certs of this machine?'
