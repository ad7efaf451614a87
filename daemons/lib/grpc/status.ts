/** `CODE` holds gRPC's status codes. */
export const CODE = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const

/** A `Status` says why a call failed. It is a value and has no stack, because servers answer with it all day. */
export class Status {
  readonly code: number
  readonly message: string

  constructor(code: number, message: string) {
    this.code = code
    this.message = message
  }

  /** `longForm` is the text that Go's gRPC prints for a status, which etcd also puts into some messages. */
  get longForm(): string {
    const name = Object.keys(CODE)[this.code] ?? `Code(${this.code})`
    const inGo = GO_NAMES.get(name) ?? name[0]!.toUpperCase() + name.slice(1)
    return `rpc error: code = ${inGo} desc = ${this.message}`
  }
}

const GO_NAMES = new Map([
  ['ok', 'OK'],
  ['cancelled', 'Canceled'],
])
