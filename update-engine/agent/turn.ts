import { CODES } from '../release/failure.ts'
import type { Offer } from './offer.ts'

/**
 * `awaitsTurn` tells whether the machine should check again soon while its reboot window is open, since the timer's next
 * check may come too late for that window. It returns undefined if the check has learnt nothing.
 *
 * @param answer of the update server; undefined if it gave none
 * @param troubleCode of the failure that ended the check, if one did
 */
export function awaitsTurn(answer: Offer | undefined, troubleCode?: number): boolean | undefined {
  if (answer === undefined) return undefined
  // A download breaks when the machine that serves it restarts, which is back in minutes.
  return answer.isSoon === true || ('version' in answer && troubleCode === CODES.transfer)
}
