// The firewalls of all machines. Each is asked, because a record in etcd would outlast a machine's fall-back to a
// release without the firewall.

import { json } from 'node:stream/consumers'
import type { Firewall, Firewalls } from '#lib/apps/access/reach.ts'
import { describeFailure } from '#lib/errors.ts'
import { readPolicy } from '#lib/firewall/host/policy.ts'
import { NO_POLICY, parsePolicy, policyText } from '#lib/firewall/policy.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { DEFAULT_SETTINGS, parseSettings, SETTINGS_FILE } from '../../../mesh/client.ts'
import type { FleetView } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { open, type Peer } from './call.ts'
import type { Route } from './server.ts'

const PATH = '/v1/site/firewall'
/** A machine that has just died must not hold up a listing or a rollback. */
const ANSWER_MS_MAX = 3_000
/** A busy machine keeps its last answer this long, or a rollback's plan would change before it is confirmed. */
const KEPT_MS_MAX = 120_000

interface Options {
  /** Goes before each path. */
  root: string
  machineId: string
  fleet: { look(): Promise<FleetView> }
  sites: { peer(machineId: string): Peer }
}

type FirewallAnswer = Firewall | 'older' | 'silent'

/** `FirewallWatch` keeps what the machines have last said about their firewalls. */
export class FirewallWatch {
  readonly #options: Options
  #own: Firewall = NO_POLICY
  /** By machine ID. */
  #said = new Map<string, { name: string; firewall: FirewallAnswer; at: number }>()
  #askedAt = Number.NEGATIVE_INFINITY

  constructor(options: Options) {
    this.#options = options
  }

  /** Answers the other machines. */
  get route(): Route {
    return {
      method: 'GET',
      path: PATH,
      answer: async exchange => {
        const own = await readFirewall(this.#options.root)
        exchange.send({ ...JSON.parse(policyText(own)), guarded: own.guarded })
      },
    }
  }

  /** Returns the result of the last `poll`. */
  view(): Firewalls {
    return { own: this.#own, others: new Map(this.#said.values().map(one => [one.name, one.firewall])) }
  }

  /** Reads this machine's firewall, and asks the others unless they were asked within `ageMsMax`. */
  async poll(ageMsMax = 0, answerMsMax = ANSWER_MS_MAX): Promise<Firewalls> {
    const { root, machineId, fleet } = this.#options
    this.#own = await readFirewall(root)
    if (performance.now() - this.#askedAt < ageMsMax) return this.view()
    const others = [...(await fleet.look()).machines.values()].filter(({ id }) => id !== machineId)
    const ask = async ({ id, name }: { id: string; name: string }) => {
      const firewall = await this.#ask(id, answerMsMax).catch(() => undefined)
      const [last, at] = [this.#said.get(id), performance.now()]
      if (firewall === undefined && last !== undefined && at - last.at < KEPT_MS_MAX)
        return [id, last] as const
      return [id, { name, firewall: firewall ?? 'silent', at }] as const
    }
    this.#said = new Map(await Promise.all(others.map(ask)))
    this.#askedAt = performance.now()
    return this.view()
  }

  async #ask(id: string, answerMsMax: number): Promise<FirewallAnswer> {
    const peer = { ...this.#options.sites.peer(id), signal: AbortSignal.timeout(answerMsMax) }
    try {
      const { guarded, ...policy } = (await json(await open(peer, 'GET', PATH))) as Required<Firewall>
      return { ...parsePolicy(JSON.stringify(policy), peer.name), guarded }
    } catch (error) {
      if (error instanceof Refusal && error.status === 404) return 'older'
      throw error
    }
  }
}

async function readFirewall(root: string): Promise<Firewall> {
  return { ...(await readPolicy(root)), ...(await readGuarded(root + SETTINGS_FILE)) }
}

async function readGuarded(path: string): Promise<Pick<Firewall, 'guarded' | 'meshFailure'>> {
  try {
    const text = await unlessAbsent(readText(path))
    return { guarded: (text === undefined ? DEFAULT_SETTINGS : parseSettings(text, path)).ports }
  } catch (error) {
    return {
      guarded: DEFAULT_SETTINGS.ports,
      meshFailure: describeFailure(error) ?? `${path}: ${String(error)}`,
    }
  }
}
