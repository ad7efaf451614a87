// appd's side of the fence. image/overlay/usr/lib/orlop/apps/fence is the other.

import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { FAILOVER_FOLDER, FENCE_FOLDER, fenceFile } from '#lib/apps/failover/files.ts'
import { decodeFailover, encodeFailover, GRACE_MINUTES, LEASE_MINUTES } from '#lib/apps/failover/lease.ts'
import { GENERATION_LABEL } from '#lib/apps/network-labels.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Turns } from '#lib/turns.ts'
import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from '../../docker/host/docker.ts'
import type { Fence, FenceRecord } from '../holder.ts'

const UNIT = 'orlop-fence.service'
/** The fence notes the uptime each second. A busy machine may keep it from that for a while. */
const ALIVE_CENTISECONDS_MAX = 3_000
const START_MS_MAX = 30_000
const START_POLL_MS = 100

/** `Moment` has the two clocks of the fence: the uptime in hundredths of a second, and the real-time clock in seconds. */
interface Moment {
  uptime: number
  rtc: number | undefined
}

interface Options {
  root: string
  docker: Docker
  minuteMs: number
}

/** `SystemFence` keeps one app's files for the fence. */
export class SystemFence implements Fence<Moment> {
  record: FenceRecord | undefined
  readonly #app: string
  readonly #options: Options
  /** Docker may hang, so its listings do not hold up permits. */
  readonly #turns = { permit: new Turns(), containers: new Turns() }

  private constructor(app: string, options: Options) {
    this.#app = app
    this.#options = options
  }

  /** A record that cannot be read still means that the app is fenced. */
  static async open(app: string, options: Options): Promise<SystemFence> {
    const fence = new SystemFence(app, options)
    const text = await readIfThere(fence.#recordPath).catch(() => '')
    const fits = ({ on }: FenceRecord): boolean =>
      [on?.id, on?.name, on?.ip].every(one => typeof one === 'string')
    if (text !== undefined) fence.record = decodeFailover(`${text}`, fits) ?? {}
    return fence
  }

  async save(record: FenceRecord): Promise<void> {
    const folder = this.#options.root + FAILOVER_FOLDER
    if ((await mkdir(folder, { recursive: true, mode: 0o700 })) !== undefined)
      await syncDirectory(`${folder}/..`)
    await replaceFile(this.#recordPath, encodeFailover(record), { mode: 0o600 })
    this.record = record
  }

  async now(): Promise<Moment> {
    const { root } = this.#options
    const uptime = Math.floor(Number.parseFloat(await readFile(`${root}/proc/uptime`, 'utf8')) * 100)
    // Some machines have no such clock. The uptime then counts alone.
    const rtc = await readFile(`${root}/sys/class/rtc/rtc0/since_epoch`, 'utf8').then(Number, () => undefined)
    return { uptime, rtc }
  }

  permit({ uptime, rtc }: Moment): Promise<void> {
    const ms = (LEASE_MINUTES + GRACE_MINUTES) * this.#options.minuteMs
    return this.#turns.permit.take(async () => {
      const until = uptime + Math.floor(ms / 10)
      // The two leases are answered in any order.
      if (until > (await this.#until()).uptime)
        await this.#put('permit', `${until} ${rtc === undefined ? '' : rtc + Math.ceil(ms / 1000)}\n`)
      await this.#delete('overruled')
    })
  }

  /** Tells what the fence would. */
  async isPermitted(): Promise<boolean> {
    if (await isThere(this.#path('overruled'))) return true
    const [now, until] = [await this.now(), await this.#until()]
    return now.uptime < until.uptime && (now.rtc ?? 0) < (until.rtc ?? Number.POSITIVE_INFINITY)
  }

  async ensure(): Promise<void> {
    if (!(await isThere(this.#path('containers')))) await this.list()
    if (await this.#isAlive()) return
    await runTool('systemctl', ['start', UNIT])
    for (const endAt = clock.now() + START_MS_MAX; !(await this.#isAlive()); await clock.sleep(START_POLL_MS))
      if (clock.now() > endAt) throw new UserError(`${UNIT} does not run`, 'see its journal')
  }

  /** Tells the fence of a container before that starts. */
  add(id: string): Promise<void> {
    return this.#turns.containers.take(async () => {
      const known = await readIfThere(this.#path('containers'))
      const ids = known === undefined ? await this.#containers() : `${known}`.split('\n').filter(Boolean)
      await this.#put('containers', linesOf([...new Set([...ids, id])]))
    })
  }

  /** Writes the list of containers anew, and returns it. */
  list(): Promise<string[]> {
    return this.#turns.containers.take(async () => {
      const ids = await this.#containers()
      if (this.record !== undefined) await this.#put('containers', linesOf(ids))
      return ids
    })
  }

  /** Lets the fence exit on a former home, once that has no container left. */
  rest(): Promise<void> {
    return this.#turns.containers.take(async () => {
      if (!(await isThere(this.#path('containers'))) || (await this.#containers()).length > 0) return
      await this.#delete('containers')
    })
  }

  async close(): Promise<void> {
    await this.#turns.permit.take(async () => {
      await this.#delete('permit')
      await this.#delete('overruled')
    })
  }

  async remove(): Promise<void> {
    if (this.record !== undefined) {
      await rm(this.#recordPath, { force: true })
      await syncDirectory(this.#options.root + FAILOVER_FOLDER)
      this.record = undefined
    }
    await this.#turns.containers.take(() => this.#delete('containers'))
    await this.close()
  }

  get #recordPath(): string {
    return `${this.#options.root}${FAILOVER_FOLDER}/home.${this.#app}.json`
  }

  /** Only the containers of services on the home have the label. */
  async #containers(): Promise<string[]> {
    const { docker } = this.#options
    if (!(await docker.isRunning())) return []
    return (await docker.listContainers(`${APP_LABEL}=${this.#app}`))
      .filter(({ Labels }) => Labels?.[GENERATION_LABEL] !== undefined)
      .map(({ Id }) => Id)
  }

  async #until(): Promise<Moment> {
    const [uptime, rtc] = `${(await readIfThere(this.#path('permit'))) ?? ''}`.trim().split(' ').map(Number)
    return { uptime: uptime || 0, rtc }
  }

  async #isAlive(): Promise<boolean> {
    const noted = await readIfThere(`${this.#options.root}${FENCE_FOLDER}/alive`)
    return (await this.now()).uptime - Number.parseInt(`${noted}`, 10) < ALIVE_CENTISECONDS_MAX
  }

  #path(kind: Parameters<typeof fenceFile>[1]): string {
    return this.#options.root + fenceFile(this.#app, kind)
  }

  /** The folder is in memory, so nothing is flushed. */
  async #put(kind: 'permit' | 'containers', text: string): Promise<void> {
    await mkdir(this.#options.root + FENCE_FOLDER, { recursive: true, mode: 0o700 })
    await writeFile(`${this.#path(kind)}.new`, text)
    await rename(`${this.#path(kind)}.new`, this.#path(kind))
  }

  #delete(kind: 'permit' | 'containers' | 'overruled'): Promise<void> {
    return rm(this.#path(kind), { force: true })
  }
}

function linesOf(ids: readonly string[]): string {
  return ids.map(id => `${id}\n`).join('')
}
