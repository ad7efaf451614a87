import type { AlertsBody, AlertsChange, HookBody } from '#lib/alerts/shapes.ts'
import { noticeLine } from '#lib/alerts/text.ts'
import { parseDuration } from '#lib/cli/duration.ts'
import type { Flags } from '#lib/cli/flags.ts'
import { clockText, counted } from '#lib/troubles/words.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { jsonText, linesText } from '../text.ts'
import type { Appd } from './appd.ts'

/** `alerts` runs the command of that name. */
export async function alerts({ flags, words, io }: Context, appd: Appd): Promise<number> {
  // The word may be a URL, so it is not quoted.
  if (words.length > 0) throw new Failure('alerts takes only flags; put --to before each URL', 2)
  const change = changeOf(flags)
  const isChange = Object.keys(change).length > 0
  const body = await (isChange
    ? appd.json<AlertsBody>('POST', '/v1/alerts', change)
    : appd.json<AlertsBody>('GET', '/v1/alerts'))
  const now = Date.now()
  const isTested = change.test || (change.to ?? []).length > 0
  const lines = [...settingLines(body, isTested, now), ...(isChange ? [] : troubleLines(body, now))]
  io.out(flags.on('json') ? jsonText(body) : linesText(lines))
  return !isChange && body.open.length > 0 ? 1 : 0
}

function changeOf(flags: Flags): AlertsChange {
  const to = flags.all('to')
  // An unset variable of the shell must not drop a URL unnoticed.
  if (to.length > 1 && to.includes(''))
    throw new Failure('one --to is empty; give it a URL, or leave it out', 2)
  const muteMs = flags.given('mute') ? (parseDuration(flags.text('mute')) ?? -1) : undefined
  if (muteMs !== undefined && muteMs < 0)
    throw new Failure('--mute is invalid; give a time such as 30m or 2h, or 0', 2)
  return {
    ...(to.length > 0 && { to: to.filter(url => url !== '') }),
    ...(flags.given('ping') && { ping: flags.text('ping') }),
    ...(flags.given('name') && { name: flags.text('name') }),
    ...(muteMs !== undefined && { muteMs }),
    ...(flags.on('test') && { test: true }),
  }
}

function settingLines({ name, to, ping, mutedUntil }: AlertsBody, isTested: boolean, now: number): string[] {
  const stateOf = ({ queued, deliveredAt, failure }: HookBody): string => {
    if (isTested) return 'the test was delivered'
    if (failure !== undefined) return `${counted(queued, 'change')} not delivered: ${failure}`
    return deliveredAt === undefined ? 'no message yet' : `last message at ${clockText(deliveredAt, now)} UTC`
  }
  return [
    ...to.map(hook => `Alerts of ${name} go to ${hook.host} (${hook.kind}): ${stateOf(hook)}`),
    ...(to.length === 0 ? ['No URL is set, so nobody hears of troubles: fleetctl alerts --to URL'] : []),
    ping === undefined
      ? 'No ping is set, so nobody hears of a dead cluster: fleetctl alerts --ping URL'
      : `The ping goes to ${ping.host}${ping.failure === undefined ? '' : `, and fails: ${ping.failure}`}`,
    ...(mutedUntil === undefined ? [] : [`Muted until ${clockText(mutedUntil, now)} UTC`]),
  ]
}

function troubleLines({ to, ping, sender, open, pending }: AlertsBody, now: number): string[] {
  if (to.length === 0 && ping === undefined) return []
  return [
    ...(sender === undefined
      ? ['No machine looks for troubles just now; if that lasts, see journalctl -u appd']
      : []),
    '',
    ...(open.length === 0 ? ['No trouble is open'] : open.map(notice => noticeLine(notice, now))),
    ...pending.map(({ what }) => `Not open yet: ${what}`),
  ]
}
