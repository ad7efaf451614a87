// Header fields, and the rules for those of a request (RFC 9113 §8.2 and §8.3).

/** The roles of pseudo-headers are single bits, so that a set of them is a number. */
const ROLE = { regular: 0, method: 1, scheme: 2, path: 4, authority: 8, forbidden: 16 } as const
const REQUIRED = ROLE.method | ROLE.scheme | ROLE.path
const ROLE_OF_NAME = new Map<string, number>([
  [':method', ROLE.method],
  [':scheme', ROLE.scheme],
  [':path', ROLE.path],
  [':authority', ROLE.authority],
  ['connection', ROLE.forbidden],
  ['keep-alive', ROLE.forbidden],
  ['proxy-connection', ROLE.forbidden],
  ['transfer-encoding', ROLE.forbidden],
  ['upgrade', ROLE.forbidden],
])
/** Visible ASCII without capitals and the colon. */
const NAME = /^[!-9;-@[-~]+$/
const FORBIDDEN_IN_VALUE = /[\0\r\n]/
/** HPACK adds this to the size of each field (RFC 7541 §4.1). */
export const FIELD_OVERHEAD = 32

/** A `Field` is one header. It is checked once, however many requests refer to it through HPACK's table. */
export class Field {
  readonly name: string
  /** One character for each byte. */
  readonly value: string
  readonly size: number
  readonly nameRole: number
  readonly role: number

  /** `nameRole` saves checking a name that comes from another field. */
  constructor(name: string, value: string, nameRole: number = roleOfName(name)) {
    this.name = name
    this.value = value
    this.size = name.length + value.length + FIELD_OVERHEAD
    this.nameRole = nameRole
    // The authority is not judged: Go's etcd client has sent `#initially=[http://HOST:PORT]`.
    const isAllowed = name === 'te' ? value === 'trailers' : !FORBIDDEN_IN_VALUE.test(value)
    this.role = isAllowed ? nameRole : ROLE.forbidden
  }
}

function roleOfName(name: string): number {
  return ROLE_OF_NAME.get(name) ?? (NAME.test(name) ? ROLE.regular : ROLE.forbidden)
}

/** A `HeaderList` collects the fields of one header block, up to a size. */
export class HeaderList {
  method = ''
  path = ''
  /** The fields without the pseudo-headers. */
  readonly fields: Field[] = []
  /** The size of all fields, including those that were dropped. */
  size = 0
  readonly #sizeMax: number
  #roles = 0

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  /** The list is incomplete, because it exceeds its size. */
  get isTooLarge(): boolean {
    return this.size > this.#sizeMax
  }

  get isRequest(): boolean {
    return (this.#roles & ~ROLE.authority) === REQUIRED && this.path !== ''
  }

  get isTrailers(): boolean {
    return this.#roles === 0
  }

  add(field: Field): void {
    this.size += field.size
    if (this.isTooLarge) return
    const { role } = field
    if (role === ROLE.regular) {
      this.fields.push(field)
      return
    }
    const isMisplaced = (this.#roles & role) !== 0 || this.fields.length > 0
    this.#roles |= isMisplaced ? ROLE.forbidden : role
    if (role === ROLE.method) this.method = field.value
    else if (role === ROLE.path) this.path = field.value
  }

  /** `get` returns the first value of a header, by its name in lower case. */
  get(name: string): string | undefined {
    for (const field of this.fields) if (field.name === name) return field.value
    return undefined
  }
}
