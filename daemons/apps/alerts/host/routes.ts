// The routes about alerts: #lib/alerts/shapes.ts lists them.

import type { AlertsBody, AlertsChange } from '#lib/alerts/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { Refusal } from '../../api/refusal.ts'
import { testPost } from '../message.ts'
import {
  ALERTS_KEY,
  changed,
  decodeSettings,
  encodeSettings,
  hookOf,
  isSet,
  NO_SETTINGS,
  type Settings,
} from '../settings.ts'
import { decodeState, encodeState, NO_STATE } from '../state.ts'
import type { Neighbours, Place } from './common.ts'
import { readKey, replaceKey } from './keys.ts'
import { send } from './post.ts'

const [SETTINGS_KEY, STATE_KEY] = [`${ALERTS_KEY}/settings`, `${ALERTS_KEY}/state`]

/** `show` answers `GET /v1/alerts`. */
export async function show({ keys, fleet }: Neighbours): Promise<AlertsBody> {
  const [stored, state, lease] = await Promise.all(
    [SETTINGS_KEY, STATE_KEY, '/_orlop/lease/alerts'].map(async key => (await readKey(keys, key)).text),
  )
  const settings = settingsIn(stored!)
  const { name, to, ping, mutedUntil } = settings
  const { troubles, outboxes, pingFailure } = isSet(settings) ? decodeState(state!) : NO_STATE
  const sender = isSet(settings) && lease && (fleet.view()?.machines.get(lease)?.name ?? lease)
  return {
    name,
    to: to.map(url => {
      const { id, kind, host } = hookOf(url)
      const { changes = [], deliveredAt, failure } = outboxes[id] ?? {}
      return {
        kind,
        host,
        queued: changes.length,
        ...(deliveredAt && { deliveredAt }),
        ...(failure && { failure }),
      }
    }),
    ...(ping && { ping: { host: hookOf(ping).host, ...(pingFailure && { failure: pingFailure }) } }),
    ...(mutedUntil > Date.now() && { mutedUntil }),
    ...(sender && { sender }),
    open: troubles.filter(({ opened }) => opened).map(({ notice }) => notice),
    pending: troubles
      .filter(({ opened, missed }) => !opened && missed === undefined)
      .map(({ notice }) => notice),
  }
}

/** `change` answers `POST /v1/alerts`. */
export async function change(
  neighbours: Neighbours,
  { hostName }: Place,
  body: unknown,
): Promise<AlertsBody> {
  if (typeof body !== 'object' || body === null) throw new Refusal(400, 'the request is invalid')
  const [{ keys }, asked] = [neighbours, body as AlertsChange]
  const stored = await readKey(keys, SETTINGS_KEY)
  const old = asked.to === undefined ? settingsIn(stored.text) : (decodeSettings(stored.text) ?? NO_SETTINGS)
  const settings = changed(old, asked, Date.now())
  if (!isSet(settings) && (asked.test || asked.muteMs))
    throw new UserError('alerts are not set', 'begin with fleetctl alerts --to URL')
  const failures = await tryUrls(settings, asked, hostName)
  const isChange = encodeSettings(settings) !== encodeSettings(old)
  if (failures.length > 0)
    throw new UserError(
      `${hostName} ${failures.join(', and ')}`,
      isChange ? 'nothing was changed' : undefined,
    )
  // Troubles of the time before alerts were ended are not news.
  if (!isSet(old) && isSet(settings))
    await replaceKey(keys, STATE_KEY, await readKey(keys, STATE_KEY), encodeState(NO_STATE))
  if ((await replaceKey(keys, SETTINGS_KEY, stored, encodeSettings(settings))) === undefined)
    throw new Refusal(
      409,
      'somebody else has just changed the alerts',
      'look at fleetctl alerts, and try again',
    )
  return await show(neighbours)
}

async function tryUrls(
  { name, to, ping }: Settings,
  asked: AlertsChange,
  machine: string,
): Promise<string[]> {
  const tries = (asked.test || asked.to ? to : []).map(async url => {
    const hook = hookOf(url)
    const failure = await send(hook, testPost(hook.kind, name, machine))
    return failure === undefined ? [] : `cannot send the test to ${hook.host} (${failure})`
  })
  const tryPing = async (): Promise<string | never[]> => {
    const hook = hookOf(ping, '--ping')
    const failure = await send(hook)
    return failure === undefined ? [] : `cannot ping ${hook.host} (${failure})`
  }
  if (ping !== '' && (asked.test || asked.ping)) tries.push(tryPing())
  return (await Promise.all(tries)).flat()
}

function settingsIn(text: string): Settings {
  const settings = text === '' ? NO_SETTINGS : decodeSettings(text)
  if (settings !== undefined) return settings
  throw new UserError(
    'the settings of alerts are damaged, or of a newer release',
    'ask an updated machine, or replace them with --to',
  )
}
