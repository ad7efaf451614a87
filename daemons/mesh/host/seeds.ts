import { setTimeout as pause } from 'node:timers/promises'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { dnsResolver } from '#lib/host/dns.ts'
import { ClientError, request } from '#lib/http/host/client.ts'
import { etcdWarnings, hostsOf, outsideHosts, seedSources } from '../core/seeds.ts'
import type { Settings } from '../core/types.ts'
import { fleetEnvironment, unitEnvironment } from '../units/host/environment.ts'
import { registrationsIn, sizeIn } from '../units/token.ts'
import type { World } from './world.ts'

/** Machines that boot together register under a token within seconds. A later one finds the earlier ones by itself. */
const EAGER_MS = 120_000
const EAGER_PAUSE_MS = 2_000
/** The units are read again for ever, since coreos-cloudinit may change them under a running daemon. */
const PAUSE_MS = 60_000
/** The least time between two readings of the units. Each runs systemctl twice, which slows a boot down. */
const UNITS_MS = 30_000
const TOKEN_MS_MAX = 5_000
const TOKEN_BYTES_MAX = 1024 * 1024

/** `Seeds` finds the hosts that the settings of etcd and fleet name, at whose doors the machine knocks. */
export class Seeds {
  readonly #world: World
  readonly #settings: Settings
  /** What each source gave when it last answered, so that a failure takes no seed away. */
  readonly #found = new Map<'units' | 'srv' | 'token', readonly string[]>()
  #srv: string | null = null
  #token: string | null = null
  /** A token that has been full, or has expired, and is not read again. */
  #spentToken: string | null = null
  #unitsDueMs = 0
  #outside: string[] = []
  #warnings: readonly string[] = []
  /** The lines of the round before, which are not logged again. */
  #told: readonly string[] = []

  constructor(world: World, settings: Settings) {
    this.#world = world
    this.#settings = settings
  }

  /** Gives the seeds after each round until the signal ends it, also if none could be read. */
  async follow(give: (hosts: string[], outside: string[]) => void, signal: AbortSignal): Promise<void> {
    const eagerUntilMs = performance.now() + EAGER_MS
    while (!signal.aborted) {
      const { hosts, isComplete } = await this.read(signal)
      give(hosts, this.#outside)
      const isEager = !isComplete && performance.now() < eagerUntilMs
      await pause(isEager ? EAGER_PAUSE_MS : PAUSE_MS, undefined, { signal }).catch(() => {})
    }
  }

  /** Reads the sources that are due. */
  async read(signal: AbortSignal): Promise<{ hosts: string[]; isComplete: boolean }> {
    const lines: string[] = []
    let hasFailed = false
    const attempt = (what: string, work: Promise<void>): Promise<void> =>
      work.catch(error => {
        const reason =
          error instanceof ClientError ? error.message : (describeFailure(error) ?? errorCode(error))
        if (reason === undefined) throw error
        hasFailed = true
        lines.push(`cannot read ${what}: ${reason}; trying again`)
      })
    if (performance.now() >= this.#unitsDueMs)
      await attempt('the settings of etcd and fleet', this.#readUnits())
    lines.push(...this.#warnings)
    await Promise.all([
      attempt(`the SRV records of ${this.#srv}`, this.#readSrv()),
      attempt('the discovery token', this.#readToken(signal)),
    ])
    for (const line of lines) if (!this.#told.includes(line) && !signal.aborted) this.#world.log(line)
    this.#told = lines
    const hosts = [...new Set([...this.#found.values()].flat())].sort()
    return { hosts, isComplete: !hasFailed && (this.#token === null || this.#token === this.#spentToken) }
  }

  async #readUnits(): Promise<void> {
    const { root, tool } = this.#world
    const env = { ...(await fleetEnvironment(root, tool)), ...(await unitEnvironment('etcd.service', tool)) }
    const { hosts, srv, token } = seedSources(env)
    this.#found.set('units', hosts)
    this.#outside = outsideHosts(env)
    if (srv !== this.#srv) this.#found.delete('srv')
    if (token !== this.#token) this.#found.delete('token')
    this.#srv = srv
    this.#token = token
    this.#warnings = etcdWarnings(this.#settings, env)
    this.#unitsDueMs = performance.now() + UNITS_MS
  }

  async #readSrv(): Promise<void> {
    if (this.#srv === null) return
    const dns = dnsResolver(this.#world.env.ORLOP_DNS_SERVERS ?? '')
    const names = ['_etcd-server-ssl', '_etcd-server'].map(service => `${service}._tcp.${this.#srv}`)
    const answers = await Promise.allSettled(names.map(name => dns.resolveSrv(name)))
    // A domain usually has only one of the two.
    const records = answers.flatMap(answer => (answer.status === 'fulfilled' ? answer.value : []))
    const failure = answers.find(answer => answer.status === 'rejected')
    if (records.length === 0 && failure !== undefined) throw failure.reason
    this.#found.set(
      'srv',
      records.map(({ name }) => name.replace(/\.$/, '')),
    )
  }

  async #readToken(signal: AbortSignal): Promise<void> {
    const token = this.#token
    if (token === null || token === this.#spentToken) return
    const get = async (path: string): Promise<string | undefined> => {
      const url = token.replace(/\/+$/, '') + path
      const { status, body } = await request({
        url,
        signal,
        timeoutMs: TOKEN_MS_MAX,
        bodyBytesMax: TOKEN_BYTES_MAX,
      })
      if (status !== 200 && status !== 404) throw new UserError(`its service answers with status ${status}`)
      return status === 200 ? body.toString() : undefined
    }
    const [size, listing] = await Promise.all([get('/_config/size'), get('')])
    if (size === undefined || listing === undefined) {
      this.#world.log('the discovery token is unknown or has expired; a new machine needs coreos.mesh.join')
      this.#spentToken = token
      return
    }
    const registrations = registrationsIn(listing)
    this.#found.set('token', registrations.flatMap(hostsOf))
    if (registrations.length >= sizeIn(size)) this.#spentToken = token
  }
}
