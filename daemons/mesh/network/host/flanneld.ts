// `meshd --flannel`, which stands in for flanneld.

import { setTimeout as pause } from 'node:timers/promises'
import type { KeyStore } from '#lib/etcd/store.ts'
import { isThere } from '#lib/host/files.ts'
import { SETTINGS_FILE } from '../../core/settings.ts'
import { tunnelMtu } from '../../kernel/cards.ts'
import { Kernel, readCards, readRoutes } from '../../kernel/host/kernel.ts'
import { ownKey } from '../../kernel/host/key.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import { planFlannel } from '../../kernel/plan.ts'
import { NO_LISTING } from '../../names/docker.ts'
import { putFile, textIn } from '../../names/host/files.ts'
import { Troubles } from '../../names/troubles.ts'
import {
  cardAddress,
  decodePeers,
  type FlannelPeer,
  type FlannelSettings,
  flannelFiles,
  flannelPeers,
  flannelSettings,
  publicAddress,
  type Subnet,
} from '../flannel.ts'
import type { Holding } from '../holding.ts'
import type { Lease, Owner } from '../lease.ts'
import { Leases } from '../leases.ts'
import { containerSets, decodeSeen, withBlocks } from '../sets.ts'
import { admitTunnel, writeDockerOptions } from './docker.ts'
import { BlockKeeper, type Connect } from './keeper.ts'

export interface FlanneldOptions {
  /** Goes before each path. */
  root?: string
  tool: Tool
  log: (line: string) => void
  env: NodeJS.ProcessEnv
  connect: Connect
  /** Ends the program. The kernel stays as it is. */
  signal: AbortSignal
  /** Asks the running meshd for the block; undefined without a secret. */
  askDaemon: ((signal: AbortSignal) => Promise<Subnet>) | undefined
  /** Called when the files are written and Docker may start. */
  ready: () => void | Promise<void>
  /** Replaces `RETRY_MS`. */
  retryMs?: number
  /** Replaces `MEND_MS`. */
  mendMs?: number
}

const RETRY_MS = 2_000
/** The time for which the start waits for the list of leases, before it uses the saved peers. */
const LIST_MS_MAX = 3_000
/** The interval for checking the kernel, etcd's settings and the own lease. It also ends a watch that has gone deaf. */
const MEND_MS = 30_000

/** `runFlanneld` returns when it is ready if there is a secret, else when it gets one or the signal ends it. @throws UserError */
export async function runFlanneld(options: FlanneldOptions): Promise<void> {
  const { root = '', env, signal, askDaemon, ready } = options
  const settings = flannelSettings(env)
  const announce = async (subnet: Subnet): Promise<void> => {
    for (const [path, text] of flannelFiles(subnet, settings)) await putFile(root + path, text)
    await ready()
  }
  try {
    if (askDaemon === undefined) await runAlone(options, settings, announce)
    else await announce(await askDaemon(signal))
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

async function runAlone(
  options: FlanneldOptions,
  settings: FlannelSettings,
  announce: (subnet: Subnet) => Promise<void>,
): Promise<void> {
  const { root = '', tool, log, connect, signal, retryMs = RETRY_MS, mendMs = MEND_MS } = options
  const troubles = new Troubles(log)
  const keyFile = `${root}/var/lib/mesh/key`
  const [cards, routes] = [await readCards(tool), await readRoutes(tool)]
  const self = { address: publicAddress(settings, cards, routes), key: await ownKey(keyFile, tool) }
  const roster = () => ({ ...self, peers: [] })
  const flannel = async () => settings
  const keeper = new BlockKeeper({ ...options, root, troubles, range: undefined, flannel, roster, retryMs })
  await keeper.load()
  const holding = await keeper.lease('flannel', signal)
  const mtu = tunnelMtu(cards, routes, [cardAddress(settings, cards, routes) ?? self.address])
  const kernel = new Kernel({ keyFile, tool })
  const overlay = new Overlay({ root, troubles, kernel, self, holding, mtu })
  let client = await connect()
  /** New settings must count without a restart, which would take Docker along where it requires flanneld. */
  const reconnect = async (): Promise<void> => {
    const former = client
    client = await connect()
    former.close()
  }
  const within = (ms: number) => AbortSignal.any([signal, AbortSignal.timeout(ms)])
  /** Returns the index of the listing, or undefined if etcd is away. */
  const readLeases = async (): Promise<number | undefined> => {
    let index: number | undefined
    await troubles.attempt('read the leases', async () => {
      const listed = await new Leases(client.keys, within(LIST_MS_MAX)).list(holding.prefix)
      await overlay.take(listed.leases)
      if (!listed.leases.some(({ key }) => key === self.key)) await keeper.check(signal)
      index = listed.index
    })
    return index
  }
  try {
    await overlay.load()
    let index = await readLeases()
    await overlay.apply()
    await admitTunnel(tool)
    troubles.set('options', await writeDockerOptions({ root, tool }, holding, { mtu, dns: undefined }))
    await announce({ ...holding, mtu })
    for (let mendAt = performance.now() + mendMs; !signal.aborted;) {
      const hasChanged =
        index !== undefined && (await awaitChange(client.keys, holding, index, within(mendMs)))
      if (!hasChanged) await pause(retryMs, undefined, { signal })
      // meshd would fight with this process over the link.
      if (await isThere(root + SETTINGS_FILE))
        return log('this machine has a secret now: mesh.service takes over')
      const isDue = performance.now() >= mendAt
      if (isDue) await troubles.attempt("read etcd's settings", reconnect)
      index = await readLeases()
      await troubles.attempt('set up the tunnels', () => overlay.apply())
      if (!isDue) continue
      mendAt = performance.now() + mendMs
      await troubles.attempt('check the tunnels', () => kernel.mend().then(() => admitTunnel(tool)))
      await keeper.check(signal)
    }
  } finally {
    client.close()
  }
}

/** `awaitChange` returns true when a lease changes after `afterIndex`, and false when the watch ends otherwise. */
async function awaitChange(
  keys: KeyStore,
  { prefix }: Holding,
  afterIndex: number,
  signal: AbortSignal,
): Promise<boolean> {
  const done = new AbortController()
  const watcher = keys.watch(`${prefix}/subnets`, { afterIndex, recursive: true })
  const event = await watcher.next(AbortSignal.any([signal, done.signal])).catch(() => undefined)
  // A watch of v3 keeps its stream until the signal aborts.
  done.abort()
  return event !== undefined
}

interface OverlayOptions {
  root: string
  troubles: Troubles
  kernel: Kernel
  self: Owner
  holding: Holding
  mtu: number
}

/** `Overlay` holds the peers of flannel without a secret. It saves them, so that the tunnels come up without etcd. */
class Overlay {
  readonly #options: OverlayOptions
  readonly #peersFile: string
  readonly #seenFile: string
  #peers: readonly FlannelPeer[] = []
  #seen: readonly string[] = []

  constructor(options: OverlayOptions) {
    this.#options = options
    this.#peersFile = `${options.root}/var/lib/mesh/flannel-peers.json`
    this.#seenFile = `${options.root}/run/mesh/seen.json`
  }

  async load(): Promise<void> {
    const { holding, self } = this.#options
    this.#peers = flannelPeers(decodePeers(await textIn(this.#peersFile)), holding, self).peers
    this.#seen = decodeSeen(await textIn(this.#seenFile)).blocks
  }

  async take(leases: readonly Lease[]): Promise<void> {
    const { holding, self, troubles } = this.#options
    const { peers, problems } = flannelPeers(leases, holding, self)
    troubles.set('peers', problems)
    this.#peers = peers
    await putFile(this.#peersFile, `${JSON.stringify({ format: 1, peers })}\n`)
  }

  async apply(): Promise<void> {
    const { holding, self, mtu, kernel } = this.#options
    const { block } = holding
    const port = holding.flannelPort!
    const all = [{ ...self, block }, ...this.#peers]
    this.#seen = withBlocks(
      this.#seen,
      all.map(({ block }) => block),
      all.map(({ address }) => address),
    )
    const seen = { blocks: this.#seen, networks: {} }
    await putFile(this.#seenFile, JSON.stringify(seen))
    const peers = this.#peers.map(({ key, block, address }) => ({
      key,
      block,
      endpoint: `${address}:${port}`,
    }))
    await kernel.apply(
      planFlannel({ port, mtu, block, peers, containers: containerSets(holding, [], seen, NO_LISTING) }),
    )
  }
}
