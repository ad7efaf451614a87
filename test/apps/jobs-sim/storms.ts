// Minutely jobs under faults. Each function returns the mistakes that it has found.

import { UserError } from '#lib/errors.ts'
import { after, volume } from '../../lib/apps/revisions.ts'
import { Nemesis } from '../sim/nemesis.ts'
import type { Host } from '../sim/world.ts'
import { JobWorld } from './world.ts'

const MINUTE_MS = 60_000
const DB = { db: { volumes: [volume('db', '/data')], healthcheck: { test: ['CMD', 'true'] } } }
const minutely = (more: object = {}) => ({ triggers: { schedule: [{ cron: '* * * * *', ...more }] } })

export type Blow = 'killed' | 'killed after' | 'paused' | 'crashed'

/** `blowAtStep` strikes the machine that takes the n-th step of two runs. It returns undefined if there are fewer steps. */
export async function blowAtStep(n: number, blow: Blow): Promise<string[] | undefined> {
  const jobs = new JobWorld(n)
  const { world } = jobs
  await jobs.pass(2_000)
  await jobs.deploy({}, { tick: minutely() })
  await jobs.until(() => jobs.record('tick')?.due, 2 * MINUTE_MS)
  const from = jobs.record('tick')!.due!
  let [steps, struck] = [0, undefined as Host | undefined]
  jobs.onStep = host => {
    if (++steps !== n) return
    struck = host
    if (blow === 'paused') host.machine.clock.stop(true)
    // The write is then carried out, and nobody hears the answer.
    else if (blow === 'killed after') void world.fleet.clock.sleep(2).then(() => world.killAppd(host))
    else world.killAppd(host)
  }
  const isStruck = await jobs.until(() => struck, from + 1.5 * MINUTE_MS - jobs.now)
  if (isStruck) {
    const { machine } = struck!
    if (blow === 'crashed') await world.fleet.crash(machine)
    // A pause outlasts the lease. A restart is quicker than fleet, which then starts the same unit again.
    await jobs.pass(blow === 'paused' ? 50_000 : 4_000)
    if (blow === 'crashed') world.fleet.start(machine)
    machine.clock.goOn()
    world.startAppd(struck!)
  }
  const found = isStruck ? await judged(jobs, ['tick'], from) : undefined
  await world.close()
  return found
}

/** `storm` runs one seed: three jobs through deploys and random faults, on machines whose clocks differ. */
export async function storm(seed: number): Promise<{ mistakes: string[]; jobs: JobWorld }> {
  const jobs = new JobWorld(seed, seed % 4 === 0 ? 1 : 3)
  const { world, random } = jobs
  for (const id of world.hosts.keys()) jobs.skews.set(id, random.between(-5_000, 5_000))
  jobs.behaviour = () => ({
    ms: random.pick([200, 5_000, 20_000, 80_000]),
    status: random.chance(0.1) ? 3 : 0,
  })
  const file = (version: number) => ({
    anywhere: { ...minutely(), environment: { VERSION: `${version}` } },
    queued: minutely({ concurrency: 'queue', missed_fires: 'skip' }),
    home: { ...minutely(), depends_on: after('db'), volumes: [volume('db', '/dumps')] },
  })
  const names = Object.keys(file(0))
  await jobs.pass(2_000)
  await jobs.deploy(DB, file(0))
  await jobs.until(() => names.every(name => jobs.record(name)?.due), 3 * MINUTE_MS)
  const from = Math.max(...names.map(name => jobs.record(name)!.due!))
  const nemesis = new Nemesis(world, random.stream('nemesis'))
  jobs.onStep = host => nemesis.atStep(host)
  for (let version = 1; version <= 3; version++) {
    await jobs.pass(4 * MINUTE_MS, () => nemesis.tick())
    // A cluster in trouble may refuse.
    await jobs
      .deploy(DB, file(version))
      .catch(error => (error instanceof UserError ? world.log(error.message) : Promise.reject(error)))
  }
  nemesis.isOn = false
  await jobs.until(
    () => nemesis.isOver,
    5 * MINUTE_MS,
    () => nemesis.tick(),
  )
  jobs.behaviour = () => ({ ms: 1_000, status: 0 })
  const mistakes = await judged(jobs, names, from)
  await world.close()
  return { mistakes, jobs }
}

/** Once the faults are over, each job must succeed again, and all its earlier minutes must be accounted for. */
async function judged(jobs: JobWorld, names: readonly string[], from: number): Promise<string[]> {
  const calmAt = jobs.now + 10_000
  const isWell = (name: string) =>
    jobs.record(name)!.past.some(({ state, time = 0 }) => state === 'succeeded' && time > calmAt)
  const isLive = await jobs.until(() => names.every(isWell), 6 * MINUTE_MS)
  const overlaps = jobs.starts.filter(one =>
    jobs.starts.some(
      other => other.job === one.job && other.at < one.at && (other.endedAt ?? jobs.now) > one.at,
    ),
  )
  return [
    ...names.flatMap(name => jobs.mistakes(name, from, calmAt)),
    ...overlaps.map(({ job, time }) => `overlap: ${job} ${time}`),
    ...(isLive ? [] : [`stuck: ${names.filter(name => !isWell(name))}`]),
  ]
}
