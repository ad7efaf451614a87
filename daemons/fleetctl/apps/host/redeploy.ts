// `fleetctl redeploy`.

import type { RedeployAnswer, RedeployBody } from '#lib/apps/redeploy.ts'
import type { AppBody } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { linesText, planLines } from '../text.ts'
import { type Appd, appPath, isUnknownPath } from './appd.ts'
import { readTags } from './choices.ts'
import { authorOf, begin, confirm, follow, requireTerminal, whenAvailable } from './follow.ts'
import { existing, operands } from './named.ts'

/** `redeploy` shows its plan, and gives the app those images or none. */
export async function redeploy(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [word, ...words] = operands(context, 1, Number.POSITIVE_INFINITY, 'redeploy APP [SERVICE=TAG...]')
  if (word!.includes('=')) throw new Failure('name the app first: fleetctl redeploy APP SERVICE=TAG', 2)
  const request: RedeployBody = { tags: readTags(words), ...(flags.on('no-backup') && { skipsBackup: true }) }
  const isDryRun = flags.on('dry-run')
  if (!isDryRun) requireTerminal(context)
  const { name } = await existing(appd, word!)
  const ask = (more: Partial<RedeployBody>): Promise<RedeployAnswer> =>
    appd.lines<RedeployAnswer>(`${appPath(name)}/redeploy`, { ...request, ...more }).catch(error => {
      if (!isUnknownPath(error)) throw error
      throw new Failure('redeploy needs a newer release on the machines; update them, or use fleetctl deploy')
    })
  const answer = await whenAvailable(() => ask({ stopsAfter: isDryRun ? 'dry-run' : 'plan' }), io)
  const noted = (notes: readonly string[]): string[] => notes.map(note => `note: ${note}`)
  if (answer.kind === 'unchanged') {
    io.out(linesText([`${name}: nothing to do`, ...noted(answer.notes)]))
    return 0
  }
  if (answer.kind !== 'planned') {
    io.err(linesText([...reasonsOf(answer), 'Nothing was changed.']))
    return 1
  }
  const { index, images, notes } = answer.plan
  io.out(linesText([...planLines(answer.plan), ...noted(notes)]))
  if (isDryRun) return 0
  await confirm(context, 'Redeploy?')
  const send = async (): Promise<AppBody> => {
    const begun = await ask({ planned: { index, images }, by: authorOf(io) })
    if (begun.kind === 'begun') return begun.app
    throw new Failure(linesText([`${reasonsOf(begun).join('; ')}. Nothing was changed`]).trimEnd())
  }
  return await follow(appd, await begin(name, send, io), context)
}

function reasonsOf(answer: RedeployAnswer): string[] {
  if (answer.kind === 'refused') return answer.refusals
  return [answer.kind === 'busy' ? answer.reason : 'the app has changed since the plan']
}
