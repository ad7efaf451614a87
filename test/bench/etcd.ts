import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { ask } from '../cluster/lib/ask.ts'
import { findServer, type ServerProgram } from '../cluster/lib/programs.ts'
import { findOriginals } from '../compat/lib/programs.ts'
import { layReleased } from '../lib/released.ts'
import { CASE_IDS, QUICK_IDS, selectCases } from './etcd/cases.ts'
import { formatCosts } from './etcd/cost.ts'
import { measureContents } from './etcd/host/contents.ts'
import { type BenchContext, withClusters } from './etcd/host/context.ts'
import { measureFailover } from './etcd/host/failover.ts'
import { measureFsync } from './etcd/host/fsync.ts'
import { measureLoads } from './etcd/host/load.ts'
import { openStage } from './etcd/host/stage.ts'
import { measureWatches } from './etcd/host/watch.ts'
import { etcdGoals, formatResults } from './etcd/report.ts'
import type { CaseResult, EtcdResults, Pair } from './etcd/results.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals } from './tables.ts'

const HELP = `Compares our etcd with Debian's, in turns on this machine with the same load. Takes about 15 minutes.

usage: npm run bench:etcd [-- --only CASE] [-- --rounds N] [-- --seconds N] [-- --against REV] [-- --quick] [-- --json]

  --only CASE   a case, or a prefix of cases (put, put-1, watch); may be repeated; docs/numbers.md is not written
  --rounds N    turns of each server; the median counts (3)
  --seconds N   length of a turn of load (3)
  --against REV our own etcd of that commit takes the place of Debian's; a last table gives each case's cost with
                its 95 % interval; nothing is written
  --quick       a first look in less than 3 minutes: the loads that decide, once; nothing is written
  --json        prints the results as JSON

cases: ${CASE_IDS.join(' ')
  .replaceAll(/(.{1,104})(?: |$)/g, '$1\n       ')
  .trimEnd()}

Writes bench-results/etcd.json and its section of docs/numbers.md. ORLOP_ETCD names the command of another server
to measure in place of ours (words separated by spaces); nothing is written then. Run it on an idle machine.
`
/** Restarts and kills are counted for each server. */
const QUICK = { rounds: 1, seconds: 2, restarts: 1, kills: 3 }
const RESTARTS_PER_ROUND = 3
const KILLS = 20
const ROUNDS = { otherwise: 3, max: 100 }
const SECONDS = { otherwise: 3, max: 600 }

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      only: { type: 'string', multiple: true },
      rounds: { type: 'string' },
      seconds: { type: 'string' },
      against: { type: 'string' },
      quick: { type: 'boolean' },
      json: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) {
    process.stdout.write(HELP)
    return
  }
  const isQuick = values.quick === true
  const named = (values.only ?? []).flatMap(words => words.split(','))
  const chosen = isQuick && named.length === 0 ? new Set(QUICK_IDS) : selectCases(named)
  const rounds = countOf('--rounds', values.rounds, isQuick ? { ...ROUNDS, otherwise: QUICK.rounds } : ROUNDS)
  const seconds = countOf(
    '--seconds',
    values.seconds,
    isQuick ? { ...SECONDS, otherwise: QUICK.seconds } : SECONDS,
  )
  const machine = await describeHost('none')
  const { wrk, server } = await findOriginals(process.env)
  const folder = await openStage()
  const theirs: ServerProgram =
    values.against === undefined
      ? { name: 'original', command: [server, '--enable-v2'], env: {}, isOurs: false }
      : await layEarlier(values.against, folder)
  const started = performance.now()
  const context: BenchContext = {
    programs: { ours: await findOurs(), theirs },
    wrk,
    folder,
    rounds,
    seconds,
    restarts: isQuick ? QUICK.restarts : rounds * RESTARTS_PER_ROUND,
    kills: isQuick ? QUICK.kills : KILLS,
    repeated: { ours: 0, theirs: 0 },
    note: line => process.stderr.write(`${clock(performance.now() - started)} ${line}\n`),
  }
  const { versions, fsync, cases } = await measure(context, chosen)
  const { repeated } = context
  const results: EtcdResults = { cases, fsync, rounds, seconds, versions, repeated, machine }
  const table = formatResults(results)
  process.stdout.write(values.json ? `${JSON.stringify(results, undefined, 2)}\n` : `${table}\n`)
  if (theirs.isOurs && !values.json) process.stdout.write(`\n${formatCosts(cases)}\n`)
  if (!theirs.isOurs) process.stderr.write(`\n${formatGoals(etcdGoals(results))}\n`)
  if (isQuick || theirs.isOurs || process.env.ORLOP_ETCD) return
  await saveResults('etcd', results)
  if (chosen.size === CASE_IDS.length) await publish({ etcd: table })
}

async function measure(
  context: BenchContext,
  chosen: ReadonlySet<string>,
): Promise<Pick<EtcdResults, 'versions' | 'fsync' | 'cases'>> {
  const versions = await readVersions(context)
  const fsync = measureFsync(context.folder)
  context.note(`fdatasync of 512 bytes: p50 ${fsync.p50Ms.toFixed(3)} ms, p99 ${fsync.p99Ms.toFixed(3)} ms`)
  const cases: CaseResult[] = []
  for (const part of [measureLoads, measureWatches, measureContents, measureFailover])
    cases.push(...(await part(context, chosen)))
  return { versions, fsync, cases }
}

async function findOurs(): Promise<ServerProgram> {
  const words = (process.env.ORLOP_ETCD ?? '').split(' ').filter(word => word !== '')
  const [file, ...rest] = words
  if (file === undefined) return await findServer({})
  return { name: 'ours', command: [file, ...rest], env: {}, isOurs: true }
}

/** Tables of different hosts cannot be compared: only turns in one run show whether a change has cost speed. */
async function layEarlier(commit: string, folder: string): Promise<ServerProgram> {
  const sources = await layReleased(join(folder, 'earlier'), commit).catch((error: Error) => {
    throw new UserError(
      `--against ${commit}: ${error.message.trim().split('\n').at(-1)}`,
      'name a commit of this clone',
    )
  })
  const ours = await findServer({})
  const [node, ...words] = ours.command
  return {
    ...ours,
    name: `ours of ${commit}`,
    command: [node, ...words.with(-1, join(sources, 'daemons/etcd/main.ts'))],
  }
}

async function readVersions(context: BenchContext): Promise<Pair<string>> {
  return await withClusters(context, 1, async ({ ours, theirs }) => {
    const versionOf = async (url: string): Promise<string> => {
      const { text } = await ask(url, { path: '/version', timeoutMs: 5_000 })
      return (JSON.parse(text) as { etcdserver: string }).etcdserver
    }
    return {
      ours: `speaks as etcd ${await versionOf(ours.only.clientUrl)}`,
      theirs: context.programs.theirs.isOurs
        ? context.programs.theirs.name
        : `etcd ${await versionOf(theirs.only.clientUrl)} of Debian with --enable-v2`,
    }
  })
}

function countOf(flag: string, text: string | undefined, { otherwise, max }: typeof ROUNDS): number {
  if (text === undefined) return otherwise
  const count = /^\d{1,6}$/.test(text) ? Number(text) : 0
  if (count < 1 || count > max)
    throw new UserError(`invalid ${flag} '${text}'`, `give a whole number from 1 to ${max}`)
  return count
}

function clock(ms: number): string {
  const seconds = Math.floor(ms / 1000)
  return `${String(Math.floor(seconds / 60)).padStart(2, '0')}:${String(seconds % 60).padStart(2, '0')}`
}

await runBench('etcd', main)
