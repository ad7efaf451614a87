import { readFile } from 'node:fs/promises'
import { hostname, networkInterfaces, uptime } from 'node:os'
import type { EtcdClient } from '#lib/etcd/host/client.ts'
import { jsonRequest } from '#lib/etcd/request.ts'
import type { Member } from '#lib/etcd/types.ts'
import { isThere } from '#lib/host/files.ts'
import { request } from '#lib/http/host/client.ts'
import { fieldsIn } from '#lib/object.ts'
import { lookAtUnits, type UnitLook } from './bus.ts'

/** `HealthPlaces` lists the paths and URLs that the health check reads. Tests have their own. */
export interface HealthPlaces {
  bootComplete: string
  commandLine: string
  fleetSocket: string
  /** The default client URLs of an etcd member. */
  etcd: readonly string[]
}

type ListMembers = (signal: AbortSignal) => Promise<Member[]>

const PLACES: HealthPlaces = {
  bootComplete: '/run/orlop/boot-complete',
  commandLine: '/proc/cmdline',
  fleetSocket: '/run/fleet.sock',
  etcd: ['http://127.0.0.1:2379', 'http://127.0.0.1:4001'],
}
const ETCD = 'etcd.service'
const FLEET = 'fleet.service'
const ASK_TIMEOUT_MS = 5_000
/** After this uptime, an inactive service counts as unwanted, even if others are still starting. */
const START_MS_MAX = 10 * 60_000
/** The most pages read from the list of machines. Each holds a hundred. */
const PAGES_MAX = 1_000

/** `MachineHealth` checks after a restart whether all services that other machines rely on are back. */
export class MachineHealth {
  readonly #env: NodeJS.ProcessEnv
  readonly #places: HealthPlaces
  readonly #readUnits: typeof lookAtUnits

  /** @param readUnits in place of systemd, for tests */
  constructor(env: NodeJS.ProcessEnv, places: HealthPlaces = PLACES, readUnits = lookAtUnits) {
    this.#env = env
    this.#places = places
    this.#readUnits = readUnits
  }

  /** Returns the running system slot, or `''` if the kernel command line names none. */
  async slot(): Promise<string> {
    const line = await readFile(this.#places.commandLine, 'utf8')
    return /(?:^|\s)orlop\.slot=(\S+)/.exec(line)?.[1] ?? ''
  }

  uptimeMs(): number {
    return uptime() * 1000
  }

  /**
   * `trouble` tells why the machine is not good yet; undefined when it is. An etcd on other machines is not asked for
   * its health, since this restart cannot have harmed it.
   */
  async trouble(
    machine: string,
    client: EtcdClient,
    list: ListMembers = signal => client.members.list(signal),
  ): Promise<string | undefined> {
    if (!(await isThere(this.#places.bootComplete))) return 'this start of the machine is not confirmed yet'
    const { isStarting, units } = await this.#readUnits(this.#env, [ETCD, FLEET])
    const [etcd, fleet] = units as [UnitLook, UnitLook]
    const isOut = (unit: UnitLook): boolean => unit.state === 'inactive' && !unit.hasJob
    if (isStarting && this.uptimeMs() < START_MS_MAX && (isOut(etcd) || isOut(fleet)))
      return 'services are still being started'
    if (!isOut(etcd) && !(await isEtcdWell(client, list, this.#places.etcd)))
      return 'the etcd of this machine is not healthy'
    if (!isOut(fleet) && !(await this.#isInFleet(machine))) return 'fleet does not list this machine'
    return undefined
  }

  /** Asks over fleet's local socket, which also shows that the local daemon answers. */
  async #isInFleet(machine: string): Promise<boolean> {
    let token = ''
    for (let page = 0; page < PAGES_MAX; page++) {
      const query = token === '' ? '' : `?nextPageToken=${encodeURIComponent(token)}`
      const url = `http://localhost/fleet/v1/machines${query}`
      const target = { url, socketPath: this.#places.fleetSocket, timeoutMs: ASK_TIMEOUT_MS }
      const answer = await request(target).catch(() => undefined)
      if (answer?.status !== 200) return false
      const { machines, nextPageToken } = fieldsIn(answer.body.toString('utf8'))
      const list = (Array.isArray(machines) ? machines : []) as { id?: unknown }[]
      if (list.some(({ id }) => id === machine)) return true
      if (typeof nextPageToken !== 'string' || nextPageToken === '') return false
      token = nextPageToken
    }
    return false
  }
}

/** `isEtcdWell` checks whether the member on this machine reports itself healthy, wherever it listens. */
async function isEtcdWell(
  client: EtcdClient,
  list: ListMembers,
  standard: readonly string[],
): Promise<boolean> {
  const members = await list(AbortSignal.timeout(ASK_TIMEOUT_MS)).catch(() => [])
  const known = [...client.endpoints, ...members.flatMap(({ clientURLs }) => clientURLs)].filter(isLocal)
  for (const endpoint of new Set([...known, ...standard])) {
    try {
      const ask = async (path: string) => {
        const request = { ...jsonRequest('GET', '/health'), path }
        return fieldsIn((await client.performAt(endpoint, request, AbortSignal.timeout(ASK_TIMEOUT_MS))).body)
      }
      const first = await ask('/health')
      // The quota's alarm is the whole cluster's, and no restart causes or ends it. A full disk gives no such reason.
      const { health } = first.reason === 'ALARM NOSPACE' ? await ask('/health?exclude=NOSPACE') : first
      // The field is a string since etcd 2.1, and was a boolean before.
      if (health === 'true' || health === true) return true
    } catch {
      // Nobody listens there.
    }
  }
  return false
}

function isLocal(url: string): boolean {
  const host = URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? ''
  const own = Object.values(networkInterfaces()).flatMap(addresses => addresses ?? [])
  if (host === 'localhost' || host === hostname() || host.startsWith('127.')) return true
  return own.some(({ address }) => address === host)
}
