import type { Socket } from 'node:dgram'
import { isDeepStrictEqual } from 'node:util'
import { Turns } from '#lib/turns.ts'
import type { View } from '../../core/types.ts'
import { type Containers, DNS_ADDRESS, NEARBY_ADDRESS, NEARBY_PORT } from '../../kernel/firewall.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import { Askers } from '../../names/askers.ts'
import { Directory } from '../../names/directory.ts'
import { type Listing, NO_LISTING } from '../../names/docker.ts'
import { withoutFormerHomes } from '../../names/generations.ts'
import { ActiveFile } from '../../names/host/active.ts'
import { putFile, textIn } from '../../names/host/files.ts'
import { DockerFollower } from '../../names/host/follower.ts'
import { NearbyNames } from '../../names/host/nearby.ts'
import { Resolved } from '../../names/host/resolved.ts'
import { serveNames } from '../../names/host/server.ts'
import { reportOf } from '../../names/local.ts'
import { instancesOf, type ListedInstance, type Machine, Machines } from '../../names/machines.ts'
import { NO_REPORT, type Report } from '../../names/report.ts'
import { Troubles } from '../../names/troubles.ts'
import { unitEnvironment } from '../../units/host/environment.ts'
import { filteredIn } from '../classes.ts'
import { flannelSettings, type Subnet } from '../flannel.ts'
import type { Holding } from '../holding.ts'
import type { Owner } from '../lease.ts'
import { containerSets, decodeSeen, NOTHING_SEEN, see } from '../sets.ts'
import { warningsOf } from '../warnings.ts'
import {
  admitTunnel,
  hasDockerOptions,
  removeDockerOptions,
  restartDocker,
  writeDockerOptions,
} from './docker.ts'
import { BlockKeeper, type Connect } from './keeper.ts'

export interface ContainerNetworkOptions {
  /** Goes before each path. */
  root?: string
  tool: Tool
  log: (line: string) => void
  /** `coreos.mesh.range`. */
  range: string
  mtu: () => number
  connect: Connect
  /** The UDP port of the name server on 127.0.0.1. With 0 both name servers take any port there. */
  dnsPort?: number | undefined
  /** Called when `report`, `block` or `kernel()` may have changed, but never from within `start` or `update`. */
  onChange: () => void
  /** Shortens the pauses between attempts. */
  retryMs?: number
}

const NAMES_PORT = 2384
/** The interval for checking that etcd still has the lease. */
const CHECK_MS = 5 * 60_000

/**
 * `ContainerNetwork` is meshd's part for containers: their block, their place in the firewall, and their names.
 *
 * Its owner calls `start` before the first apply, so that a restart of meshd takes nothing out of the firewall. It gives
 * `report` and `block` to the core after `start` and at each `onChange`, and every new view to `apply`.
 */
export class ContainerNetwork {
  /** The same object until its content changes. */
  report: Report = NO_REPORT
  readonly #options: ContainerNetworkOptions
  readonly #root: string
  readonly #troubles: Troubles
  readonly #keeper: BlockKeeper
  readonly #docker: DockerFollower
  readonly #active: ActiveFile
  readonly #resolved: Resolved
  readonly #reader: Machines
  readonly #directory = new Directory()
  readonly #nearby = new NearbyNames(this.#directory)
  readonly #ending = new AbortController()
  readonly #saves = new Turns()
  readonly #mends = new Turns()
  #view!: Pick<View, 'self' | 'peers'>
  #machines: readonly Machine[] = []
  #seen = NOTHING_SEEN
  /** The machines whose names are served, and their instances once somebody has asked for them. */
  #served: { machines: readonly Machine[]; instances?: ListedInstance[] } = { machines: [] }
  /** The last listing that the kernel has taken. */
  #applied: Listing = NO_LISTING
  /** Set when `start` has ended. */
  #server: Socket | undefined
  #checkAt = 0
  #hasRestartedDocker = false

  constructor(options: ContainerNetworkOptions) {
    const { root = '', tool, log, range, connect, retryMs } = options
    const troubles = new Troubles(log)
    const onChange = (): void => this.#changed()
    const flannel = async () => flannelSettings(await unitEnvironment('flanneld.service', tool))
    const roster = () => ({
      key: this.#view.self.key,
      address: this.#view.self.address,
      peers: this.#view.peers,
    })
    this.#options = options
    this.#root = root
    this.#troubles = troubles
    this.#keeper = new BlockKeeper({ root, tool, troubles, connect, range, flannel, roster, retryMs })
    this.#docker = new DockerFollower({ root, tool, troubles, onChange, lookMs: retryMs })
    this.#active = new ActiveFile({ root, troubles, onChange })
    this.#resolved = new Resolved(root, tool)
    this.#reader = new Machines(log)
  }

  get block(): string | undefined {
    return this.#keeper.holding?.block
  }

  /** The port of the name server, once it has started. */
  get dnsPort(): number {
    return this.#server!.address().port
  }

  /** Reads what was saved, and what Docker and fleet have now. @throws UserError if the name server cannot listen */
  async start(view: Pick<View, 'self' | 'peers'>): Promise<void> {
    this.#seen = decodeSeen(await textIn(this.#seenFile))
    this.update(view)
    await this.#keeper.load()
    const server = await serveNames(this.#directory, this.#options.dnsPort ?? NAMES_PORT)
    await Promise.all([this.#docker.start(), this.#active.watch()])
    this.#server = server
    this.#makeReport()
  }

  /** Leaves the kernel, resolved and all files as they are. */
  async close(): Promise<void> {
    this.#ending.abort()
    this.#active.close()
    await Promise.all([
      this.#docker.close(),
      this.#saves.take(async () => {}),
      this.#mends.take(async () => {}),
    ])
    this.#nearby.close()
    this.#server?.close()
    this.#server = undefined
  }

  /**
   * Gives a view to the kernel, and only then serves its names: a container that has got an address connects at once.
   * One call at a time. @throws what `change` throws
   */
  async apply(
    view: Pick<View, 'self' | 'peers'>,
    change: (containers: Containers) => Promise<void>,
  ): Promise<void> {
    this.#take(view)
    const [{ listing }, { report }] = [this.#docker, this]
    try {
      await change(this.kernel())
      this.#applied = listing
    } finally {
      // A kernel that refuses must not keep the names of ended containers alive.
      this.#serve(listing, report)
    }
  }

  /** Takes a view, and serves its names at once. */
  update(view: Pick<View, 'self' | 'peers'>): void {
    this.#take(view)
    this.#serve(this.#docker.listing, this.report)
  }

  /** Tells whether the kernel filters the networks of a labelled container, which need not have started. */
  filters(id: string): boolean {
    return this.#applied.labelled?.some(one => one.id === id) ?? false
  }

  #serve(listing: Listing, { networks }: Report): void {
    this.#served = { machines: withoutFormerHomes(this.#machines) }
    this.#directory.update(this.#served.machines)
    this.#nearby.update(new Askers(listing, networks))
  }

  #take(view: Pick<View, 'self' | 'peers'>): void {
    this.#view = view
    this.#machines = this.#reader.of(view)
    const seen = see(this.#seen, view, this.#machines, filteredIn(this.#docker.listing))
    if (isDeepStrictEqual(seen, this.#seen)) return
    this.#seen = seen
    const save = () => putFile(this.#seenFile, JSON.stringify(this.#seen))
    void this.#troubles.attempt(`write ${this.#seenFile}`, () => this.#saves.take(save))
  }

  kernel(): Containers {
    return containerSets(this.#keeper.holding, this.#machines, this.#seen, this.#docker.listing)
  }

  /** The same list until the next view. */
  instances(): ListedInstance[] {
    this.#served.instances ??= this.#served.machines.flatMap(instancesOf)
    return this.#served.instances
  }

  /** Resolves when `report` shows it. @throws UserError for an unknown container */
  async drain(container: string, isStarting = false): Promise<void> {
    await this.#docker.setDrained(container, true, isStarting)
  }

  async undrain(container: string): Promise<void> {
    await this.#docker.setDrained(container, false)
  }

  /** Leases a block and writes Docker's options. @throws UserError; Docker then starts without any */
  async leaseForDocker(signal: AbortSignal): Promise<{ block: string; warnings: string[] }> {
    const { tool, mtu } = this.#options
    try {
      const holding = await this.#lease('docker', signal)
      const warnings = await writeDockerOptions({ root: this.#root, tool }, holding, {
        mtu: mtu(),
        dns: DNS_ADDRESS,
        firstDns: NEARBY_ADDRESS,
      })
      this.#troubles.set('options', warnings)
      // A container copies the machine's search domains when it starts.
      await this.#setUpResolved()
      return { block: holding.block, warnings }
    } catch (error) {
      await removeDockerOptions(this.#root)
      throw error
    }
  }

  /** Waits for flannel's configuration, and leases a block of it. @throws UserError */
  async leaseForFlannel(signal: AbortSignal): Promise<Subnet> {
    const { block, network } = await this.#lease('flannel', signal)
    return { block, network, mtu: this.#options.mtu() }
  }

  /** Deletes the leases of a machine that was removed. @throws UserError */
  async release(machine: Owner): Promise<void> {
    await this.#keeper.release(machine, this.#ending.signal)
  }

  /** Returns a line for each thing that the user should know or mend. */
  warnings(): string[] {
    return this.#troubles.lines.concat(warningsOf(this.#view, this.block, this.#docker.listing))
  }

  /** Serves containers, and points systemd-resolved to the name server. It needs the link, and never rejects. */
  async offerNames(): Promise<void> {
    await this.#mends.take(async () => {
      await this.#listenNearby()
      await this.#setUpResolved()
    })
  }

  /** Restores what others may have undone. It needs the link, and never rejects. */
  async mend(): Promise<void> {
    await this.#mends.take(async () => {
      if (this.#ending.signal.aborted) return
      await this.#listenNearby()
      await this.#setUpResolved()
      await this.#active.watch()
      await this.#checkBridges()
      await this.#troubles.attempt('bring Docker into the mesh', () => this.#bringDockerIn())
      if (this.block === undefined) return
      await this.#admit()
      if (performance.now() >= this.#checkAt && (await this.#keeper.check(this.#ending.signal)))
        this.#checkAt = performance.now() + CHECK_MS
    })
  }

  get #seenFile(): string {
    return `${this.#root}/run/mesh/seen.json`
  }

  async #lease(user: 'docker' | 'flannel', signal: AbortSignal): Promise<Holding> {
    const holding = await this.#keeper.lease(user, AbortSignal.any([signal, this.#ending.signal]))
    this.#checkAt = 0
    this.#changed()
    await this.#admit()
    return holding
  }

  /** Restarts a Docker that has started without a block. Once only, since a user's unit may never ask for one. */
  async #bringDockerIn(): Promise<void> {
    const { tool, log } = this.#options
    const mayRestart = async (): Promise<boolean> => {
      const { networks, containers } = this.#docker.listing
      // The units of apps start again with Docker. Other containers may not.
      const isHarmless = networks.length > 0 && containers.every(({ isOfApp }) => isOfApp)
      return isHarmless && !this.#hasRestartedDocker && !(await hasDockerOptions(this.#root))
    }
    if (!(await mayRestart()) || !(await this.#keeper.tryLease(this.#ending.signal))) return
    this.#changed()
    if (!(await mayRestart())) return
    log('restarting Docker, which has started outside the mesh')
    await restartDocker(tool)
    this.#hasRestartedDocker = true
  }

  /** Guides to other network tools turn this off, and nothing else would show that the filter is then passed by. */
  async #checkBridges(): Promise<void> {
    const isNeeded = filteredIn(this.#docker.listing).size > 0
    const isOff =
      isNeeded && (await textIn(`${this.#root}/proc/sys/net/bridge/bridge-nf-call-iptables`)) !== '1\n'
    const line =
      "apps' networks are not kept apart on this machine: load br_netfilter, and set net.bridge.bridge-nf-call-iptables to 1"
    this.#troubles.set('bridges', isOff ? [line] : [])
  }

  async #listenNearby(): Promise<void> {
    if (this.#ending.signal.aborted) return
    const [address, port] = this.#options.dnsPort === 0 ? ['127.0.0.1', 0] : [DNS_ADDRESS, NEARBY_PORT]
    await this.#troubles.attempt(
      'serve names to containers',
      async () => void (await this.#nearby.listen(address, port)),
    )
  }

  async #setUpResolved(): Promise<void> {
    await this.#troubles.attempt('set up systemd-resolved', () => this.#resolved.mend(this.dnsPort))
  }

  async #admit(): Promise<void> {
    await this.#troubles.attempt("open Docker's firewall for the mesh", () => admitTunnel(this.#options.tool))
  }

  #changed(): void {
    if (this.#server === undefined || this.#ending.signal.aborted) return
    this.#makeReport()
    this.#options.onChange()
  }

  #makeReport(): void {
    const { listing, drained } = this.#docker
    const { address } = this.#view.self
    const { report, problems } = reportOf({
      ...listing,
      address,
      block: this.block,
      drained,
      starting: { has: id => this.#docker.isStarting(id) },
      active: this.#active.text,
    })
    this.#troubles.set('report', problems)
    if (!isDeepStrictEqual(report, this.report)) this.report = report
  }
}
