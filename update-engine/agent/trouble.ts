import { describeFailure, errorCode } from '#lib/errors.ts'
import { CODES, UpdateError } from '../release/failure.ts'
import type { Trouble } from './decide.ts'

/** `troubleOf` gives an expected failure its line and code. @throws the error itself, if it is a bug */
export function troubleOf(error: unknown): Trouble {
  const line = describeFailure(error)
  if (line === undefined) throw error
  if (error instanceof UpdateError) return { trouble: line, code: error.number }
  // Slots have a fixed size and the boot partition is measured first, so only STATE runs out of room.
  if (errorCode(error) === 'ENOSPC' || errorCode(error) === 'EDQUOT')
    return {
      trouble: `STATE is full, and the update needs room in /var/lib/update_engine: ${line}; free some, e.g. by docker system prune`,
      code: CODES.stateFull,
    }
  return { trouble: line, code: CODES.write }
}
