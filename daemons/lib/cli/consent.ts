// The steps of each program between the plan of a change and the change.

import { UserError } from '../errors.ts'
import type { FlagSpec } from './flags.ts'

/** The flags of a command that shows a plan, and asks only on a terminal. */
export const CONSENT_FLAGS: readonly FlagSpec[] = [
  { names: ['dry-run'], type: 'bool', usage: 'stop after the plan' },
  { names: ['yes', 'y'], type: 'bool', usage: 'do not ask on a terminal' },
]

export interface Asker {
  out(text: string): void
  err(text: string): void
  /** Returns the line that the user types. It is absent if nobody is at a terminal. */
  ask?: ((question: string) => Promise<string>) | undefined
}

export interface Proposal {
  /** Whole lines. */
  plan: string
  /** Absent if the plan changes nothing, or nothing that needs a question. */
  question?: string | undefined
  isDryRun: boolean
  isYes: boolean
}

export type Consent = 'given' | 'dry-run' | 'refused'

/**
 * `seekConsent` shows a plan, and asks if somebody is at a terminal. The plan is the output of a dry run. Otherwise it
 * goes to stderr, so that a script reads on stdout only the result.
 */
export async function seekConsent(asker: Asker, proposal: Proposal): Promise<Consent> {
  const { plan, question, isDryRun, isYes } = proposal
  if (isDryRun) {
    asker.out(plan)
    return 'dry-run'
  }
  asker.err(plan)
  if (isYes || question === undefined || asker.ask === undefined) return 'given'
  return /^y(es)?$/i.test((await asker.ask(`${question} [y/N] `)).trim()) ? 'given' : 'refused'
}

/**
 * `mayAct` is `seekConsent` for a program whose stderr units and scripts read too. It makes and shows the plan only for
 * a dry run, or for somebody at a terminal.
 *
 * @returns false for a dry run
 * @throws UserError after a no
 */
export async function mayAct(
  asker: Asker,
  caution: Pick<Proposal, 'isDryRun' | 'isYes'>,
  plan: () => Promise<readonly string[]>,
): Promise<boolean> {
  if (!caution.isDryRun && asker.ask === undefined) return true
  const lines = await plan()
  const text = (lines.length > 0 || !caution.isDryRun ? lines : ['Nothing to do'])
    .map(line => `${line}\n`)
    .join('')
  const question = lines.length > 0 ? 'Go on?' : undefined
  const consent = await seekConsent(asker, { ...caution, plan: text, question })
  if (consent === 'refused') throw new UserError('Nothing was changed.')
  return consent === 'given'
}
