import { FIELD_OVERHEAD, Field } from './fields.ts'
import { ConnectionError, ERROR } from './frame.ts'

/** The default size of the dynamic table. We never announce another. */
export const TABLE_BYTES_MAX = 4096
/** No more fields than this fit. It is a power of two. */
const SLOTS = TABLE_BYTES_MAX / FIELD_OVERHEAD

/** The static table (RFC 7541, appendix A). Its first field has index 1. */
export const STATIC_FIELDS: readonly Field[] = `
  :authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https :status=200 :status=204
  :status=206 :status=304 :status=400 :status=404 :status=500 accept-charset accept-encoding=gzip,_deflate
  accept-language accept-ranges accept access-control-allow-origin age allow authorization cache-control
  content-disposition content-encoding content-language content-length content-location content-range content-type
  cookie date etag expect expires from host if-match if-modified-since if-none-match if-range if-unmodified-since
  last-modified link location max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after
  server set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate`
  .trim()
  .split(/\s+/)
  .map(entry => {
    const [name = '', value = ''] = entry.split('=')
    return new Field(name, value.replace('_', ' '))
  })

/**
 * `FieldTable` resolves HPACK's indexes (RFC 7541 §2.3). The dynamic part is a ring, because gRPC clients add a new
 * `grpc-timeout` with every call.
 */
export class FieldTable {
  readonly #ring = new Array<Field | undefined>(SLOTS).fill(undefined)
  #newest = 0
  #count = 0
  #size = 0
  #sizeMax = TABLE_BYTES_MAX

  /** @throws ConnectionError if there is no such field */
  at(index: number): Field {
    const age = index - STATIC_FIELDS.length - 1
    if (index === 0 || age >= this.#count)
      throw new ConnectionError(ERROR.compression, `header index ${index} is not in the table`)
    return age < 0 ? STATIC_FIELDS[index - 1]! : this.#ring[(this.#newest - age) & (SLOTS - 1)]!
  }

  /** `add` evicts the oldest fields to make room. A field larger than the table empties it. */
  add(field: Field): void {
    this.#shrinkTo(this.#sizeMax - field.size)
    if (field.size > this.#sizeMax) return
    this.#newest = (this.#newest + 1) & (SLOTS - 1)
    this.#ring[this.#newest] = field
    this.#count++
    this.#size += field.size
  }

  /** @throws ConnectionError if the size exceeds the announced one */
  resize(sizeMax: number): void {
    if (sizeMax > TABLE_BYTES_MAX)
      throw new ConnectionError(ERROR.compression, `header table of ${sizeMax} bytes is too large`)
    this.#sizeMax = sizeMax
    this.#shrinkTo(sizeMax)
  }

  #shrinkTo(size: number): void {
    while (this.#count > 0 && this.#size > size) {
      const oldest = (this.#newest - --this.#count) & (SLOTS - 1)
      this.#size -= this.#ring[oldest]!.size
      this.#ring[oldest] = undefined
    }
  }
}
