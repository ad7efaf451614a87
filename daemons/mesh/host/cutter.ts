// Ends connections to the containers of a dead machine: docs/protocols/mesh.md, "Up and down".

import type { Clock } from '#lib/time/clock.ts'
import { isUp, type PeerView, type View } from '../core/types.ts'
import { outputOf, type Tool } from '../kernel/host/tool.ts'
import type { Poller } from './poll.ts'

/** A machine is down 7 to 12 s after its last packet. With the probe, its connections end after 20 to 25 s. */
const GRACE_MS = 9000
const PROBE_TIMEOUT_MS = 4000

interface CutterOptions {
  tool: Tool
  poller: Pick<Poller, 'probe'>
  clock: Clock
  log(line: string): void
}

/**
 * The `Cutter` aborts this machine's sockets to the block of a machine that stays down, whichever process has them,
 * such as a proxy's worker from before a reload. TCP's keep-alive ends only quiet connections: one with unacknowledged
 * bytes lasts for 15 minutes. TCP's user timeout would end those, but also each whose living service is slow to read.
 */
export class Cutter {
  readonly #options: CutterOptions
  /** By block, from when its machine is down until the block has a machine that is up. */
  readonly #waits = new Map<string, AbortController>()

  constructor(options: CutterOptions) {
    this.#options = options
  }

  /** A machine that is removed while it is down still loses its connections. */
  follow({ self, peers }: Pick<View, 'self' | 'peers'>): void {
    for (const { block } of [self, ...peers.filter(({ state }) => isUp(state))]) {
      if (block === null) continue
      this.#waits.get(block)?.abort()
      this.#waits.delete(block)
    }
    for (const peer of peers) {
      if (peer.state !== 'down' || peer.block === null || this.#waits.has(peer.block)) continue
      const wait = new AbortController()
      this.#waits.set(peer.block, wait)
      this.#cut(peer, peer.block, wait.signal).catch(error =>
        this.#options.log(`cannot end the connections to ${peer.block}: ${error.message}`),
      )
    }
  }

  close(): void {
    for (const wait of this.#waits.values()) wait.abort()
  }

  async #cut({ name, address }: PeerView, block: string, signal: AbortSignal): Promise<void> {
    const { tool, poller, clock, log } = this.#options
    // A machine whose meshd has never answered this one is down too, although its containers may run.
    do await clock.sleep(GRACE_MS, signal)
    while (!signal.aborted && (await poller.probe({ address, timeoutMs: PROBE_TIMEOUT_MS })) !== 'silent')
    if (signal.aborted) return
    // Not its own addresses: SSH, by which a broken tunnel is repaired, goes past the tunnel.
    const ended = await outputOf(tool, 'ss', ['--kill', '--tcp', '--numeric', '--no-header', 'dst', block])
    const count = ended.split('\n').length - 1
    if (count > 0) log(`${name ?? address} stays down; connections to its containers ended: ${count}`)
  }
}
