import { cpuMicros } from '../../../host.ts'
import type { BenchCluster } from '../../host/cluster.ts'
import type { BenchContext } from '../../host/context.ts'
import { measureInTurns } from '../../host/turns.ts'
import { type CaseResult, type Pair, resultBy } from '../../results.ts'
import { V3_LOADS, type V3Load } from '../cases.ts'
import { KEYS, requestsOf } from '../requests.ts'
import { type Calls, runCalls } from './calls.ts'
import { untilServing } from './client.ts'

interface Turn extends Calls {
  /** The processor time of all members together, with all their threads. */
  serverMicros: number
}

const WARM = { connections: 64, depth: 1 }

/** `measureV3Loads` measures the chosen loads. The generator runs in this process, which does nothing else meanwhile. */
export async function measureV3Loads(
  context: BenchContext,
  chosen: ReadonlySet<string>,
): Promise<CaseResult[]> {
  const loads = V3_LOADS.filter(({ id }) => chosen.has(id))
  if (loads.length === 0) return []
  const requests = { put: requestsOf('put'), range: requestsOf('range') }
  const { seconds } = context
  const measured = await measureInTurns<V3Load, Turn>(context, loads, {
    async warm(cluster, alike) {
      const { clientUrl } = await cluster.leader()
      await untilServing(clientUrl)
      await runCalls(clientUrl, requests.put, WARM, { count: KEYS })
      for (const operation of new Set(alike.map(load => load.operation)))
        await runCalls(clientUrl, requests[operation], WARM, { seconds })
    },
    async run(cluster, load) {
      const { clientUrl } = await cluster.leader()
      const before = await microsOf(cluster)
      const calls = await runCalls(clientUrl, requests[load.operation], load, { seconds }).catch(
        (error: Error) => error,
      )
      return calls instanceof Error ? calls : { ...calls, serverMicros: (await microsOf(cluster)) - before }
    },
    describe(load, found) {
      const { ours, theirs, ratio } = resultsOf(load, found)[0]!
      return `ours ${ours.toFixed(0)} calls/s, theirs ${theirs.toFixed(0)}; ratio ${ratio.toFixed(2)}`
    },
  })
  return measured.flatMap(([load, found]) => resultsOf(load, found))
}

function resultsOf({ id }: V3Load, found: Pair<Turn[]>): CaseResult[] {
  return [
    resultBy(id, 'req/s', found, turn => turn.perSecond),
    resultBy(`${id}-p50`, 'ms', found, turn => turn.p50Ms),
    resultBy(`${id}-p99`, 'ms', found, turn => turn.p99Ms),
    resultBy(`${id}-cpu`, 'µs', found, turn => turn.serverMicros / turn.count),
    resultBy(`${id}-generator`, '%', found, turn => turn.generatorShare * 100),
  ]
}

async function microsOf({ members }: BenchCluster): Promise<number> {
  const each = await Promise.all(members.map(({ pid }) => cpuMicros(pid!)))
  return each.reduce((sum, micros) => sum + micros, 0)
}
