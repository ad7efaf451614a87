import type { AlertsBody, AlertsChange, HookBody } from '#lib/alerts/shapes.ts'
import { noticeLine } from '#lib/alerts/text.ts'
import { parseDuration } from '#lib/cli/duration.ts'
import type { Flags } from '#lib/cli/flags.ts'
import { clockText, counted } from '#lib/troubles/words.ts'
import { alertHosts } from '../../../apps/client.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { jsonText, linesText } from '../text.ts'
import { type Appd, AppdError, isPassing } from './appd.ts'

/** `alerts` runs the command of that name. */
export async function alerts(context: Context, appd: Appd): Promise<number> {
  const { flags, words, io } = context
  // The word may be a URL, so it is not quoted.
  if (words.length > 0) throw new Failure('alerts takes only flags; put --to before each URL', 2)
  const change = changeOf(flags)
  const isChange = Object.keys(change).length > 0
  if (isChange && !(await mayProceed(context, await planOf(change, flags, appd), 'Go on?'))) return 0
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

async function planOf(change: AlertsChange, flags: Flags, appd: Appd): Promise<string[]> {
  const { to, ping } = alertHosts(change)
  const old = await appd.json<AlertsBody>('GET', '/v1/alerts').catch(error => {
    // --to replaces settings that cannot be read.
    if (change.to !== undefined && error instanceof AppdError && !isPassing(error)) return undefined
    throw error
  })
  const [oldTo, oldPing] = [old?.to.map(({ host }) => host) ?? [], old?.ping?.host]
  const replacing = (hosts: readonly string[]): string =>
    hosts.length === 0 ? '' : `, in place of ${hosts.join(', ')}`
  const tested = [
    ...(change.to !== undefined ? to : change.test ? oldTo : []),
    ...(change.ping !== undefined ? [ping] : change.test ? [oldPing] : []),
  ].filter(host => host !== undefined)
  const muting =
    change.muteMs === 0 ? 'the muting is to end' : `alerts are to be muted for ${flags.text('mute')}`
  return [
    change.to && `alerts are to go to ${to.join(', ') || 'nobody'}${replacing(oldTo)}`,
    change.ping !== undefined &&
      `the ping is to go to ${ping ?? 'nobody'}${replacing(oldPing ? [oldPing] : [])}`,
    change.name !== undefined && `the cluster's name in messages is to be ${JSON.stringify(change.name)}`,
    change.muteMs !== undefined && muting,
    (change.test || tested.length > 0) && `a test is to be sent to ${tested.join(', ') || 'nobody'}`,
  ].filter(line => typeof line === 'string')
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
      ? [
          'No machine looks for troubles just now; if that lasts, see fleetctl ssh MACHINE journalctl -u appd, with an ID of fleetctl list-machines',
        ]
      : []),
    '',
    ...(open.length === 0 ? ['No trouble is open'] : open.map(notice => noticeLine(notice, now))),
    ...pending.map(({ what }) => `Not open yet: ${what}`),
  ]
}
