import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto'
import { makeCertificate } from '#lib/tls/certificate.ts'
import { makeRevocationList } from '#lib/tls/revocation.ts'

const DAY_MS = 86_400_000

/** `Issued` is a key, and its certificate followed by the intermediates. */
export interface Issued {
  cert: string
  key: string
}

/** `Authority` is a root or an intermediate. It numbers its certificates from 1, as `openssl ca` does. */
export class Authority implements Issued {
  readonly cert: string
  readonly key = ''
  readonly #issuer: { commonName: string; key: KeyObject }
  readonly #intermediates: string
  #serial = 0

  constructor(commonName: string, parent?: Authority) {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    this.#issuer = { commonName, key: privateKey }
    this.cert = (parent ?? this).#sign({ commonName, hosts: [], publicKey, isAuthority: true })
    this.#intermediates = parent === undefined ? '' : this.cert + parent.#intermediates
  }

  issue(commonName: string, hosts: readonly string[] = [], only?: 'server' | 'client'): Issued {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    return {
      cert: this.#sign({ commonName, hosts, publicKey, only }) + this.#intermediates,
      key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    }
  }

  /** `list` makes a revocation list in PEM, whose next update is due in so many days. */
  list(revoked: readonly Issued[], dueDays = 30): string {
    const serials = revoked.map(({ cert }) => Buffer.from(new X509Certificate(cert).serialNumber, 'hex'))
    const times = { thisUpdateMs: Date.now() - 60 * DAY_MS, nextUpdateMs: Date.now() + dueDays * DAY_MS }
    return makeRevocationList({ serials, number: Buffer.of(1), ...times }, this.#issuer)
  }

  #sign(
    subject: Omit<Parameters<typeof makeCertificate>[0], 'serial' | 'notBeforeMs' | 'notAfterMs'>,
  ): string {
    this.#serial += 1
    const times = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + 365 * DAY_MS }
    return makeCertificate({ ...subject, serial: Buffer.of(this.#serial), ...times }, this.#issuer)
  }
}

/** `derOf` returns the bytes of a text with one PEM block. */
export function derOf(pem: string): Buffer {
  return Buffer.from(pem.replaceAll(/-----[^-]+-----/g, ''), 'base64')
}
