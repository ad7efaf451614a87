import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { RUNTIME_FLAGS } from '../../build/bundle/programs.ts'
import { ask } from '../cluster/lib/ask.ts'
import { findServer, type ServerProgram } from '../cluster/lib/programs.ts'
import { findOriginals, findOriginalsV3 } from '../compat/lib/programs.ts'
import { layReleased } from '../lib/released.ts'
import { CASE_IDS, QUICK_IDS, selectCases, V2_IDS } from './etcd/cases.ts'
import { formatCosts } from './etcd/cost.ts'
import { countOf } from './etcd/counts.ts'
import { measureContents } from './etcd/host/contents.ts'
import { type BenchContext, withClusters } from './etcd/host/context.ts'
import { measureFailover } from './etcd/host/failover.ts'
import { measureFsync } from './etcd/host/fsync.ts'
import { measureLoads } from './etcd/host/load.ts'
import { openStage } from './etcd/host/stage.ts'
import { measureWatches } from './etcd/host/watch.ts'
import { forPage } from './etcd/page.ts'
import { etcdGoals, formatResults } from './etcd/report.ts'
import type { CaseResult, EtcdResults, Pair } from './etcd/results.ts'
import { V3_IDS } from './etcd/v3/cases.ts'
import { measureV3Contents } from './etcd/v3/host/contents.ts'
import { measureIdle } from './etcd/v3/host/idle.ts'
import { measureV3Loads } from './etcd/v3/host/load.ts'
import { measureV3Watches } from './etcd/v3/host/watch.ts'
import { formatV3Results, v3Goals } from './etcd/v3/report.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals, type Target } from './tables.ts'

const HELP = `Compares our etcd with Debian's, in turns on this machine with the same load. Takes about 20 minutes:
15 for the v2 API beside etcd 3.4, and 5 for the v3 API beside etcd 3.5.

usage: npm run bench:etcd [-- --only CASE] [-- --rounds N] [-- --seconds N] [-- --against REV] [-- --quick] [-- --json]

  --only CASE   a case, a prefix of cases (put, put-1, v3-watch), v2 or v3; may be repeated
  --rounds N    turns of each server; the median counts (3)
  --seconds N   length of a turn of load (3 for v2, 2 for v3)
  --against REV our own etcd of that commit takes the place of Debian's; a last table gives each case's cost with
                its 95 % interval; v3 only with --only; nothing is written
  --quick       a first look in less than 3 minutes: v2's loads that decide, once; with --only v3, v3's cases
                once and with fewer keys; nothing is written
  --json        prints the results as JSON; when both APIs are measured, v3's are in the field v3

cases: ${CASE_IDS.join(' ')
  .replaceAll(/(.{1,104})(?: |$)/g, '$1\n       ')
  .trimEnd()}

Writes bench-results/etcd.json and etcd-v3.json. Each API has a section in docs/measurements.md, with the main cases and
all in which ours loses. It is written only when all cases were measured. ORLOP_ETCD names the command of another server to
measure in place of ours (words separated by spaces); nothing is written then. Run it on an idle machine.

That page has the method. Of the cases that it leaves out:
- "1 × 64" is how Go's client works: 64 calls under way on one connection.
- The original maps its database, so its RSS includes pages of that file. Ours reads its files, whose cache is in no RSS.
- Rounds on one cluster are not independent, so the interval of --against is too narrow: confirm a loss by a second run.
test/bench/etcd-load.ts runs v3's load generator alone, for a profile.
`
/** Restarts and kills are counted for each server. */
const QUICK = { rounds: 1, seconds: 2, restarts: 1, kills: 3, keys: 20_000 }
const RESTARTS_PER_ROUND = 3
const KILLS = 20
const ROUNDS = { otherwise: 3, max: 100 }
const SECONDS_MAX = 600
const KEYS = 1_000_000
const OPTIONS = {
  only: { type: 'string', multiple: true },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  against: { type: 'string' },
  quick: { type: 'boolean' },
  json: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const

/** `Part` is the comparison in one API. */
interface Part {
  /** The name of its section of docs/measurements.md, and of its file of results. */
  name: string
  ids: readonly string[]
  seconds: number
  findOriginal(): Promise<string>
  measures: readonly ((context: BenchContext, chosen: ReadonlySet<string>) => Promise<CaseResult[]>)[]
  format(results: EtcdResults): string
  goals(results: EtcdResults): Target[]
}

function partsOf(keys: number): Part[] {
  return [
    {
      name: 'etcd',
      ids: V2_IDS,
      seconds: 3,
      findOriginal: async () => (await findOriginals(process.env)).server,
      measures: [measureLoads, measureWatches, measureContents, measureFailover],
      format: formatResults,
      goals: etcdGoals,
    },
    {
      name: 'etcd-v3',
      ids: V3_IDS,
      seconds: 2,
      findOriginal: async () => (await findOriginalsV3()).server,
      measures: [
        measureV3Loads,
        measureV3Watches,
        async (context, chosen) => (chosen.has('v3-memory') ? await measureV3Contents(context, keys) : []),
        async (context, chosen) => (chosen.has('v3-idle') ? await measureIdle(context) : []),
      ],
      format: results => formatV3Results(results, keys),
      goals: v3Goals,
    },
  ]
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: OPTIONS })
  if (values.help) {
    process.stdout.write(HELP)
    return
  }
  const isQuick = values.quick === true
  const named = (values.only ?? []).flatMap(words => words.split(','))
  // An earlier commit may not have v3.
  const usual = isQuick ? QUICK_IDS : values.against === undefined ? CASE_IDS : V2_IDS
  const chosen = named.length === 0 ? new Set(usual) : selectCases(named)
  const rounds = countOf('--rounds', values.rounds, isQuick ? { ...ROUNDS, otherwise: QUICK.rounds } : ROUNDS)
  const secondsOf = (part: Part): number =>
    countOf('--seconds', values.seconds, {
      otherwise: isQuick ? QUICK.seconds : part.seconds,
      max: SECONDS_MAX,
    })
  const parts = partsOf(isQuick ? QUICK.keys : KEYS).filter(({ ids }) => ids.some(id => chosen.has(id)))
  const lengths = parts.map(secondsOf)
  const machine = await describeHost('none')
  const folder = await openStage()
  const earlier = values.against === undefined ? undefined : await layEarlier(values.against, folder)
  const started = performance.now()
  const all: EtcdResults[] = []
  for (const [at, part] of parts.entries()) {
    const context: BenchContext = {
      programs: { ours: await findOurs(), theirs: earlier ?? originalAt(await part.findOriginal()) },
      wrk: (await findOriginals(process.env)).wrk,
      folder,
      rounds,
      seconds: lengths[at]!,
      restarts: isQuick ? QUICK.restarts : rounds * RESTARTS_PER_ROUND,
      kills: isQuick ? QUICK.kills : KILLS,
      repeated: { ours: 0, theirs: 0 },
      note: line => process.stderr.write(`${clock(performance.now() - started)} ${line}\n`),
    }
    const results = { ...(await measure(context, part, chosen)), machine }
    all.push(results)
    if (!values.json) process.stdout.write(`${part.format(results)}\n\n`)
    if (earlier === undefined) process.stderr.write(`${formatGoals(part.goals(results))}\n`)
    else if (!values.json) process.stdout.write(`${formatCosts(results.cases)}\n\n`)
    if (!isQuick && earlier === undefined && !process.env.ORLOP_ETCD) await write(part, results)
  }
  const [first, v3] = all
  if (values.json) process.stdout.write(`${JSON.stringify({ ...first, v3 }, undefined, 2)}\n`)
}

async function measure(
  context: BenchContext,
  part: Part,
  chosen: ReadonlySet<string>,
): Promise<Omit<EtcdResults, 'machine'>> {
  const versions = await readVersions(context)
  const fsync = measureFsync(context.folder)
  context.note(`fdatasync of 512 bytes: p50 ${fsync.p50Ms.toFixed(3)} ms, p99 ${fsync.p99Ms.toFixed(3)} ms`)
  const cases: CaseResult[] = []
  for (const measureSome of part.measures) cases.push(...(await measureSome(context, chosen)))
  const { rounds, seconds, repeated } = context
  return { cases, fsync, rounds, seconds, versions, repeated }
}

async function write(part: Part, results: EtcdResults): Promise<void> {
  await saveResults(part.name, results)
  const measured = new Set(results.cases.map(({ id }) => id))
  if (part.ids.every(id => measured.has(id))) await publish({ [part.name]: part.format(forPage(results)) })
}

/** The bench finds leaders through the v2 API. */
function originalAt(path: string): ServerProgram {
  return { name: 'original', command: [path, '--enable-v2'], env: {}, isOurs: false }
}

async function findOurs(): Promise<ServerProgram> {
  const words = (process.env.ORLOP_ETCD ?? '').split(' ').filter(word => word !== '')
  const [file, ...rest] = words
  if (file === undefined) return await fromSources()
  return { name: 'ours', command: [file, ...rest], env: {}, isOurs: true }
}

/** Our server runs from its sources, with the options that Node has in the image. */
async function fromSources(): Promise<ServerProgram> {
  const ours = await findServer({})
  const [node, ...words] = ours.command
  return { ...ours, command: [node, ...RUNTIME_FLAGS, ...words] }
}

/** Tables of different hosts cannot be compared: only turns in one run show whether a change has cost speed. */
async function layEarlier(commit: string, folder: string): Promise<ServerProgram> {
  const sources = await layReleased(join(folder, 'earlier'), commit).catch((error: Error) => {
    throw new UserError(
      `--against ${commit}: ${error.message.trim().split('\n').at(-1)}`,
      'name a commit of this clone',
    )
  })
  const ours = await fromSources()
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

function clock(ms: number): string {
  const seconds = Math.floor(ms / 1000)
  return `${String(Math.floor(seconds / 60)).padStart(2, '0')}:${String(seconds % 60).padStart(2, '0')}`
}

await runBench('etcd', main)
