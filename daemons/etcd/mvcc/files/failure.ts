import { UserError } from '#lib/errors.ts'
import type { DiskError } from '../../env.ts'

/** `StoreFailure` carries a disk error, or damage that was found, out of a task or a read. */
export class StoreFailure extends UserError implements DiskError {
  readonly code: string

  constructor({ code, message }: DiskError) {
    super(message)
    this.code = code
  }
}

/** `damaged` names the place of the damage. The reader knows what to do about it: see `withAdvice`. */
export function damaged(name: string, why: string): StoreFailure {
  return new StoreFailure({ code: 'ECORRUPT', message: `${name} is corrupt: ${why}` })
}

/** `tooNew` refuses a format that a later release wrote. */
export function tooNew(name: string, version: number): StoreFailure {
  const message = `${name} has format ${version}, which this version does not know: run the release that wrote it`
  return new StoreFailure({ code: 'EVERSION', message })
}

/** `withAdvice` adds the way out to damage in the member's own files. */
export function withAdvice({ code, message }: DiskError): DiskError {
  if (code !== 'ECORRUPT') return { code, message }
  const advice =
    'remove this member from the cluster, move its data directory aside and add it again, or restore a backup'
  return { code, message: `${message}; ${advice}` }
}

/** `isNoRoom` recognizes the errors that may pass. */
export function isNoRoom({ code }: DiskError): boolean {
  return code === 'ENOSPC' || code === 'EDQUOT'
}
