import { cpus } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { MACHINES } from '../../vm/apps/lab.ts'
import type { PublicCluster } from '../../vm/apps/public.ts'
import { CASES, type Case, type Sample } from './report.ts'
import { composeOf, type Side, type Stack } from './side.ts'
import { Traffic } from './traffic.ts'

/** No case pays for what the last has left to do: it waits until the host's processors are this idle. */
const IDLE_SHARE = 0.6
const IDLE_LOOK_MS = 2_000
const IDLE_MS_MAX = 20_000
/** Both sides renew their heartbeats and leases within this time, so a death at a random moment of it is fair to both. */
const HEARTBEATS_MS = 15_000
/** A lease that was given to another machine is taken up within this time. */
const HANDOVER_MS = 10_000

/** The parts of a round. Each begins and ends without the app. */
export const PARTS = {
  async three(turn: Turn): Promise<void> {
    await turn.deploy('first', { version: 'v1', replicas: 3, isTuned: true })
    await turn.deploy('unchanged', { version: 'v1', replicas: 3, isTuned: true })
    await turn.deploy('three', { version: 'v2', replicas: 3, isTuned: true })
    await turn.time('rollback', () => turn.side.rollback())
    await turn.side.remove()
  },
  async twelve(turn: Turn): Promise<void> {
    await turn.deploy(undefined, { version: 'v1', replicas: 12, isTuned: true })
    await turn.deploy('twelve', { version: 'v2', replicas: 12, isTuned: true })
    await turn.side.remove()
  },
  async defaults(turn: Turn): Promise<void> {
    await turn.deploy('firstByDefault', { version: 'v1', replicas: 3, isTuned: false })
    await turn.deploy('threeByDefault', { version: 'v2', replicas: 3, isTuned: false })
    await turn.side.remove()
  },
  follower: (turn: Turn): Promise<void> => turn.death('follower'),
  leader: (turn: Turn): Promise<void> => turn.death('leader'),
}

export type Part = keyof typeof PARTS

/** `Turn` is one side's go at a part. */
export class Turn {
  readonly side: Side
  readonly samples: Sample[] = []
  readonly #cluster: PublicCluster
  readonly #sides: readonly Side[]
  readonly #progress: Progress

  constructor(cluster: PublicCluster, side: Side, sides: readonly Side[], progress: Progress) {
    this.#sides = sides
    this.#cluster = cluster
    this.side = side
    this.#progress = progress
  }

  /** Deploys a version, and times that if it is a case. */
  async deploy(what: Case | undefined, stack: Stack): Promise<void> {
    await this.#cluster.lab.write({ 'compose.yaml': composeOf(stack, this.side.port) })
    await (what === undefined ? this.side.deploy() : this.time(what, () => this.side.deploy()))
  }

  async time(what: Case, command: () => Promise<void>): Promise<void> {
    await untilIdle()
    const isFirst = what.startsWith('first')
    const traffic = this.#traffic(isFirst)
    const beganAt = Date.now()
    await command().finally(() => void traffic.end())
    const endedAt = Date.now()
    await traffic.end()
    // Before a first deploy nothing can answer.
    const failed = isFirst ? 0 : traffic.failedAt.length
    const stages = ['three', 'twelve'].includes(what)
      ? await this.side.stages?.(beganAt, endedAt, traffic.servedAt)
      : undefined
    this.#note({ what, ms: endedAt - beganAt, failed, ...(stages && { stages }) })
    if (what === 'first')
      this.#note({ what: 'served', ms: Math.min(...traffic.servedAt.values()) - beganAt, failed })
  }

  /** Cuts the power of a machine that has one of three replicas, and times the first answer of a new one. */
  async death(what: 'follower' | 'leader'): Promise<void> {
    const [cluster, { lab }] = [this.#cluster, this.#cluster]
    await this.deploy(undefined, { version: 'v1', replicas: 3, isTuned: true })
    const leader = await this.side.leader()
    const victim = what === 'leader' ? leader : MACHINES.findLast(name => name !== leader)!
    const running = await lab.lines('docker ps -q', [victim])
    if (running.length !== 1)
      throw new UserError(`${this.side.name} runs ${running.length} replicas on ${victim}`)
    const known = new Set(await lab.lines('docker ps -q | xargs -r docker inspect -f {{.Config.Hostname}}'))
    await pause(HANDOVER_MS + Math.random() * HEARTBEATS_MS)
    cluster.alive = MACHINES.filter(name => name !== victim)
    await lab.orlop.shown('halt', '--force', victim)
    const [diedAt, traffic] = [Date.now(), this.#traffic()]
    const newcomer = () => [...traffic.servedAt].find(([name]) => !known.has(name))
    await lab.orlop.until('a new replica', async () => newcomer() !== undefined).finally(() => traffic.end())
    this.#note({ what, ms: newcomer()![1] - diedAt, failed: traffic.failedAt.length })
    await lab.orlop.shown('up', ...lab.upFlags)
    cluster.alive = MACHINES
    for (const side of this.#sides) await side.untilWhole()
    await this.side.remove()
  }

  #traffic(isNew = false): Traffic {
    const cluster = this.#cluster
    return new Traffic(() => cluster.alive.map(name => cluster.portOf(name, this.side.port)), isNew)
  }

  #note(sample: Omit<Sample, 'side'>): void {
    this.samples.push({ side: this.side.name, ...sample })
    const failed = sample.failed === 0 ? '' : `, ${sample.failed} requests failed`
    this.#progress.note(`  ${CASES[sample.what]}: ${(sample.ms / 1000).toFixed(1)} s${failed}`)
  }
}

async function untilIdle(): Promise<void> {
  const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length
  for (let waitedMs = 0; waitedMs < IDLE_MS_MAX; waitedMs += IDLE_LOOK_MS) {
    const before = idleMs()
    await pause(IDLE_LOOK_MS)
    if (idleMs() - before >= IDLE_SHARE * IDLE_LOOK_MS) return
  }
}
