import { UserError } from '#lib/errors.ts'

/**
 * `CODES` lists the failure codes that are reported to servers and stored on the machine. Codes below 1000 come from
 * the original.
 */
export const CODES = {
  request: 2,
  transfer: 9,
  write: 14,
  fellBack: 44,
  rootChain: 1101,
  channelSignature: 1102,
  expired: 1103,
  channelWentBack: 1104,
  rollbackIndex: 1105,
  releaseSignature: 1106,
  index: 1107,
  chunk: 1108,
  readBack: 1109,
  tooSmall: 1110,
  revoked: 1111,
  failedBefore: 1112,
  bootInterface: 1113,
  downloadMax: 1114,
  noRanges: 1115,
  extension: 1116,
  variant: 1117,
} as const

/** A kind of failure. */
export type CodeName = keyof typeof CODES

/** `UpdateError` carries an update's failure code. Its message says what to do. */
export class UpdateError extends UserError {
  readonly codeName: CodeName

  constructor(codeName: CodeName, message: string, hint?: string, options?: ErrorOptions) {
    super(message, hint, options)
    this.name = 'UpdateError'
    this.codeName = codeName
  }

  get number(): number {
    return CODES[this.codeName]
  }
}

/** `withCode` calls `read`, and turns a plain `UserError` from it into an `UpdateError` with this code. */
export function withCode<T>(codeName: CodeName, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof UserError) || error instanceof UpdateError) throw error
    throw new UpdateError(codeName, error.message, error.hint, { cause: error })
  }
}
