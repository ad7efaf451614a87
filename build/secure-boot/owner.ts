import type { KeyObject } from 'node:crypto'

/** `Owner` decides what a machine with Secure Boot starts, by a key that its firmware trusts. */
export interface Owner {
  /** Private, RSA. */
  key: KeyObject
  /** The key's certificate, in DER. */
  certificate: Buffer
  /** Variables that make a firmware trust the owner, by their names; none when other tools have made the keys. */
  variables: ReadonlyMap<string, Buffer>
}

/** The fields of an owner that signing needs. */
export type SigningKey = Pick<Owner, 'key' | 'certificate'>
