import { seekConsent } from '#lib/cli/consent.ts'
import { jsonText, linesText } from './apps/text.ts'
import type { Context } from './command.ts'
import { Failure } from './io.ts'

/**
 * `mayProceed` shows a plan, and asks only on a terminal. It returns false for a dry run. The command must have
 * `CONSENT_FLAGS`, and must have changed nothing yet.
 *
 * @param question is left out if there is nothing to ask about
 * @throws Failure after a no
 */
export async function mayProceed(
  { flags, io }: Context,
  plan: readonly string[],
  question?: string,
): Promise<boolean> {
  const isDryRun = flags.on('dry-run')
  const isJson = isDryRun && flags.find('json') !== undefined && flags.on('json')
  const text = isJson ? jsonText({ plan }) : linesText(plan)
  const consent = await seekConsent(io, { plan: text, question, isDryRun, isYes: flags.on('yes') })
  if (consent === 'refused') throw new Failure('Nothing was changed.')
  return consent === 'given'
}
