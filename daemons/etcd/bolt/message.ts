import { BinaryReader, WireType } from '@bufbuild/protobuf/wire'
import { UserError } from '#lib/errors.ts'

const EMPTY: Buffer = Buffer.alloc(0)
/** No field that is read has a higher number. */
const FIELD_MAX = 6

/**
 * A `Message` reads a protobuf message by the numbers of its fields. The original's stored leases, users and roles are
 * not part of the API, so they have no generated code. An absent field is 0 or empty, and an unknown one is ignored.
 *
 * All methods throw a `UserError`, with the reason alone, for bytes that are damaged.
 */
export class Message {
  readonly #bytes: Buffer
  readonly #what: string
  /** The last value of each field. */
  readonly #fields = new Array<bigint | Buffer | undefined>(FIELD_MAX + 1)

  /** @param what names it in errors, as in 'one of its leases' */
  constructor(bytes: Buffer, what: string) {
    this.#bytes = bytes
    this.#what = what
    this.#read((field, value) => {
      this.#fields[field] = value
    })
  }

  integer(field: number): bigint {
    const value = this.#fields[field] ?? 0n
    return typeof value === 'bigint' ? value : this.fail()
  }

  /** The result shares the message's memory. */
  bytes(field: number): Buffer {
    const value = this.#fields[field] ?? EMPTY
    return typeof value === 'bigint' ? this.fail() : value
  }

  repeated(field: number): Buffer[] {
    const values: Buffer[] = []
    this.#read(
      (found, value) => found === field && values.push(typeof value === 'bigint' ? this.fail() : value),
    )
    return values
  }

  /** `text` decodes bytes of this message. Replacing invalid characters could give two users one name. */
  text(bytes: Buffer): string {
    const text = bytes.toString()
    if (!bytes.equals(Buffer.from(text))) throw new UserError(`${this.#what} has a name that is not UTF-8`)
    return text
  }

  fail(): never {
    throw new UserError(`${this.#what} is damaged`)
  }

  #read(take: (field: number, value: bigint | Buffer) => void): void {
    const reader = new BinaryReader(this.#bytes)
    try {
      while (reader.pos < reader.len) {
        const [field, type] = reader.tag()
        if (field > FIELD_MAX) reader.skip(type, field)
        else if (type === WireType.Varint) take(field, BigInt(reader.int64()))
        else if (type === WireType.LengthDelimited) take(field, reader.bytes() as Buffer)
        else this.fail()
      }
    } catch {
      this.fail()
    }
  }
}
