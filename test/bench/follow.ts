import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { initdb, NO_POSTGRES, Postgres, programsOf } from '../apps/follow/postgres.ts'
import { filesOf, Rig } from '../apps/follow/rig.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs, type Target, table } from './tables.ts'
import { median } from './timing.ts'

const HELP = `Measures what following PostgreSQL's log costs a database on this host: pgbench with the follower and without,
and an idle database. It starts no machine, and takes about 6 minutes.

usage: npm run bench:follow

Writes bench-results/follow.json, and its section of docs/measurements.md.
`
const VERSION = 18
/** The host's speed varies from second to second, so the turns are short and many. */
const ROUNDS = 60
const SECONDS = 2
const IDLE_SECONDS = 60
const PGBENCH = ['--no-vacuum', '--client=4', '--protocol=prepared', `--time=${SECONDS}`]
const GOALS = { ratio: 0.95, idlePercent: 1 }
/** The receiver's disk is that of another machine, and must not hold up the database's. */
const OTHER_DISK = '/dev/shm'

interface Turn {
  rate: number
  /** Of one core, for the follower and the receiver together. */
  percent: number
  sentBytes: number
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { help: { type: 'boolean', short: 'h' } } })
  if (values.help) return void process.stdout.write(HELP)
  const [machine, programs] = [await describeHost('none'), await programsOf(VERSION)]
  if (programs === undefined) throw new UserError(`it ${NO_POSTGRES}`)
  await using endings = new AsyncDisposableStack()
  const folder = endings.adopt(await mkdtemp(join(tmpdir(), 'orlop-bench-')), path =>
    rm(path, { recursive: true }),
  )
  await initdb(programs, folder)
  const server = endings.use(await Postgres.start(programs, folder, { shared_buffers: '128MB' }))
  const rig = endings.use(await Rig.open(OTHER_DISK))
  await server.run('pgbench', ['--initialize', '--scale=5', '--quiet'])
  const turns = await takeTurns(rig, server)
  await server.sql('vacuum analyze', 'checkpoint')
  const idle = await followedTurn(rig, server, () => pause(IDLE_SECONDS * 1000, 0))
  const ratio = median(turns.followed.map(({ rate }, round) => rate / turns.alone[round]!))
  const of = (field: keyof Turn): number => median(turns.followed.map(turn => turn[field]))
  const cells = [
    ['transactions a second, followed', of('rate').toFixed(0)],
    ['transactions a second, not followed', median(turns.alone).toFixed(0)],
    ['ratio', ratio.toFixed(3)],
    ['log sent, MB a second', (of('sentBytes') / SECONDS / 1e6).toFixed(1)],
    ['follower and receiver under that load, % of a core', of('percent').toFixed(1)],
    ['follower and receiver of an idle database, % of a core', idle.percent.toFixed(2)],
    [`written for an idle database in ${IDLE_SECONDS} s, bytes`, `${idle.sentBytes}`],
  ]
  const follow = paragraphs(measuredBy('follow', machine), table([`PostgreSQL ${VERSION}`, ''], cells))
  const goals: Target[] = [
    ['transactions, followed to not followed', ratio, '≥', GOALS.ratio],
    ['an idle database, % of a core', idle.percent, '≤', GOALS.idlePercent],
  ]
  process.stdout.write(`${paragraphs(follow, formatGoals(goals))}\n`)
  await saveResults('follow', { turns, idle, machine })
  await publish({ follow })
}

async function takeTurns(rig: Rig, server: Postgres): Promise<{ followed: Turn[]; alone: number[] }> {
  const load = async (): Promise<number> =>
    Number(/tps = ([\d.]+)/.exec(`${await server.run('pgbench', PGBENCH)}`)![1])
  const turns = { followed: [] as Turn[], alone: [] as number[] }
  const sides = ['followed', 'alone']
  for (let round = 0; round < ROUNDS; round++)
    for (const side of sides.reverse()) {
      // Each turn then writes as many whole pages to the log.
      await server.sql('checkpoint')
      // A follower needs a moment to begin, and the host must be as rested without one.
      if (side === 'alone') await followedTurn(rig, server, async () => 0)
      const turn = side === 'alone' ? await load() : await followedTurn(rig, server, load)
      if (typeof turn === 'number') turns.alone.push(turn)
      else turns.followed.push(turn)
    }
  return turns
}

async function followedTurn(rig: Rig, server: Postgres, work: () => Promise<number>): Promise<Turn> {
  const follower = rig.follow(filesOf(server.folder))
  await rig.caughtUp()
  const [before, usage, beganAt] = [await rig.store.bytesOf('shop'), process.cpuUsage(), performance.now()]
  const rate = await work()
  const [{ user, system }, ms] = [process.cpuUsage(usage), performance.now() - beganAt]
  const sentBytes = (await rig.store.bytesOf('shop')) - before
  if (rig.breaks.length > 0 || follower.state.kind !== 'following')
    throw new UserError(`the stream has broken off: ${rig.breaks}`)
  await follower.stop()
  await rig.store.remove('shop')
  return { rate, percent: (user + system) / 10 / ms, sentBytes }
}

await runBench('follow', main)
