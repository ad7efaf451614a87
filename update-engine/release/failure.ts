import { UserError } from '#lib/errors.ts'

/**
 * `CODES` lists the failure codes that are reported to servers and stored on the machine. Codes below 1000 come from
 * the original.
 */
export const CODES = {
  request: 2,
  transfer: 9,
  write: 14,
  offer: 34,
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
  clock: 1118,
  stateFull: 1119,
  bootFull: 1120,
  surroundings: 1121,
} as const

export type CodeName = keyof typeof CODES

/**
 * `FailureClass` says what a failure tells. A failure of the `version` would repeat on other machines, and counts
 * against a roll-out. `trouble` lies around one machine (mirror, network, clock, disk, settings): it tries again.
 */
export type FailureClass = 'version' | 'trouble'

const CLASSES: Readonly<Record<CodeName, FailureClass>> = {
  request: 'trouble',
  transfer: 'trouble',
  write: 'trouble',
  offer: 'trouble',
  fellBack: 'version',
  rootChain: 'trouble',
  channelSignature: 'trouble',
  expired: 'trouble',
  channelWentBack: 'trouble',
  rollbackIndex: 'trouble',
  // A mirror that is being filled gives these too.
  releaseSignature: 'trouble',
  index: 'trouble',
  chunk: 'trouble',
  readBack: 'trouble',
  tooSmall: 'version',
  revoked: 'version',
  failedBefore: 'version',
  bootInterface: 'version',
  downloadMax: 'trouble',
  noRanges: 'trouble',
  extension: 'trouble',
  variant: 'trouble',
  clock: 'trouble',
  stateFull: 'trouble',
  bootFull: 'trouble',
  surroundings: 'trouble',
}

/**
 * Only the original's machines send these: a damaged download (10, 11), a failing disk (15), an unreadable answer (30,
 * 31), the machine's own policy (35, 36), HTTP (37), back-off (40).
 */
const ORIGINAL_TROUBLE = [10, 11, 15, 30, 31, 35, 36, 37, 40]
const HTTP_CODES = { first: 2000, last: 2599 }
const TROUBLE: ReadonlySet<number> = new Set([
  ...ORIGINAL_TROUBLE,
  ...(Object.keys(CODES) as CodeName[]).filter(name => CLASSES[name] === 'trouble').map(name => CODES[name]),
])

/** `classOf` returns the class of a reported code. An unknown code counts against the version, which is the safe side. */
export function classOf(code: number): FailureClass {
  return TROUBLE.has(code) || (code >= HTTP_CODES.first && code <= HTTP_CODES.last) ? 'trouble' : 'version'
}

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
