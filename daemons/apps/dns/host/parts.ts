import { isWildcardHost } from '#lib/apps/ingress/hosts.ts'
import { DNS_PATH } from '#lib/dns/shapes.ts'
import { isDrained } from '#lib/fleet/drain.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Switch } from '../../alerts/host/common.ts'
import type { Route } from '../../api/host/server.ts'
import { KeyFolder } from '../../store/folder.ts'
import type { Dns, Watcher } from '../../world.ts'
import { addressesOf } from '../health.ts'
import {
  CHALLENGE_PREFIX,
  DNS_KEY,
  decodeAddresses,
  decodeChallenge,
  decodeSettings,
  decodeState,
  NO_ADDRESSES,
  NO_STATE,
} from '../records.ts'
import { isDnsName, wantedOf } from '../round.ts'
import { dnsOf, isSettling, type Stored } from '../status.ts'
import { awaitedInDns } from '../withdrawal.ts'
import type { Context, Dependencies, DnsPlace } from './context.ts'
import { untilRead } from './keys.ts'

/** An order waits no longer for the records of its host. */
const SETTLING_MINUTES_MAX = 2
const DECODERS = new Map<string, (text: string) => Stored[keyof Stored] | undefined>([
  ['settings', decodeSettings],
  ['addresses', decodeAddresses],
  ['state', decodeState],
])
const MACHINES_PLACE: DnsPlace = { webOf: host => ({ host, port: 80 }), port: 53 }

interface Options {
  roundMs: number
  dns?: DnsPlace | undefined
  log(line: string): void
}

/** `openDns` only watches the keys until a token is set, and loads no provider's code before. */
export function openDns(
  neighbours: Dependencies,
  around: Options,
  signal: AbortSignal,
): Dns & Watcher & { routes: Route[] } {
  const { keys, store } = neighbours
  const listeners = new Set<() => void>()
  const reconciler = new Switch(signal, async until => {
    const { DnsReconciler } = await import('./reconciler.ts')
    await new DnsReconciler(context).run(until)
  })
  const folder: Context['folder'] = new KeyFolder(DNS_KEY, {
    ...{ keys, clock },
    decode: (text, name) =>
      name.startsWith(CHALLENGE_PREFIX) ? decodeChallenge(text) : DECODERS.get(name)?.(text),
    onChange() {
      reconciler.set(folder.values.has('settings'))
      for (const listener of [...listeners]) listener()
    },
  })
  const context: Context = {
    ...{
      ...neighbours,
      folder,
      place: around.dns ?? MACHINES_PLACE,
      minuteMs: around.roundMs,
      log: around.log,
    },
    stored() {
      const { settings, addresses = NO_ADDRESSES, state = NO_STATE } = Object.fromEntries(folder.values)
      return settings && ({ settings, addresses, state } as Stored)
    },
    wanted({ names }) {
      const apps = store.apps()
      return apps && wantedOf(apps.values(), names)
    },
  }
  void folder.run(signal)
  return {
    ...servicesOf(context),
    routes: routesOf(context),
    // The records of the last app are deleted an hour after it.
    isWanted: () =>
      folder.isFresh
        ? Object.keys(context.stored()?.state.names ?? {}).length > 0 || hasNames(context)
        : undefined,
    onChange(listener) {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
  }
}

function hasNames({ stored }: Context): boolean {
  return (stored()?.settings.names.length ?? 0) > 0
}

function servicesOf(context: Context): Dns {
  const { fleet, folder, minuteMs, isTrial, hasProxy } = context
  const active = (): Stored | undefined => (isTrial() ? undefined : context.stored())
  const waitsSince = new Map<string, number>()
  return {
    describe(view) {
      const stored = context.stored()
      const now = Date.now()
      const unread = ['settings', 'addresses', 'state'].find(
        key => folder.indexes.has(key) && !folder.values.has(key),
      )
      if (unread !== undefined) {
        const why = `${DNS_KEY}/${unread} in etcd is damaged, or of a newer release. Update the machines, or set the token again`
        return { names: [], machines: [], failure: { why, since: now, retryAt: now, isLasting: true } }
      }
      const body =
        stored && dnsOf(stored, context.wanted(stored.settings) ?? new Set(), view, { now, minuteMs })
      return body && isTrial() ? { ...body, isTrial: true } : body
    },
    awaited(machineId, waitedMs) {
      // A daemon that has just started does not know yet that it has an address to withdraw.
      if (!folder.isFresh && waitedMs < minuteMs) return ['the settings of DNS']
      const [stored, view] = [active(), fleet.view()]
      if (stored === undefined || view === undefined) return []
      const byId = addressesOf(stored.addresses, view)
      const others = [...view.machines.values()].flatMap(one =>
        one.id === machineId || isDrained(one) || !hasProxy(one.id) ? [] : (byId.get(one.id) ?? []),
      )
      return awaitedInDns(stored.state, {
        address: byId.get(machineId),
        others,
        waitedMs,
        now: Date.now(),
        minuteMs,
      })
    },
    readiness(host) {
      const { state } = active() ?? {}
      const entry = state?.names[host]
      const needsRecords = state !== undefined && isDnsName(host) && !isWildcardHost(host)
      if (!needsRecords || !isSettling(entry, Date.now(), minuteMs)) waitsSince.delete(host)
      else if (!waitsSince.has(host)) waitsSince.set(host, clock.now())
      const waitedMs = clock.now() - (waitsSince.get(host) ?? Number.NEGATIVE_INFINITY)
      // Until its keys are read, a daemon cannot tell whether it may order a wildcard.
      return {
        isReady: folder.isFresh && isTrial() !== undefined && waitedMs >= SETTLING_MINUTES_MAX * minuteMs,
        changedAt: entry?.changedAt,
      }
    },
    prove: async (host, order) => (await import('./challenge.ts')).prove(context, host, order),
    review: async (...args) => (await import('./review.ts')).review(context, ...args),
  }
}

function routesOf(context: Context): Route[] {
  const load = () => import('./routes.ts')
  const { describe } = servicesOf(context)
  const show = async () => {
    await untilRead(context)
    return describe(await context.fleet.look()) ?? { names: [], machines: [] }
  }
  const changing = (path: string, work: (change: unknown) => Promise<object>): Route => ({
    ...{ method: 'POST', path },
    async answer(exchange) {
      const change = await exchange.json()
      await exchange.lines(() => work(change))
    },
  })
  return [
    { method: 'GET', path: DNS_PATH, answer: async exchange => exchange.send(await show()) },
    changing(`${DNS_PATH}/plan`, async change => (await load()).planChange(context, change)),
    changing(DNS_PATH, async change => (await load()).makeChange(context, change).then(show)),
  ]
}
