// The load generator of `npm run bench:etcd` alone, for profiling a server that already runs.

import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { countOf } from './etcd/counts.ts'
import { runCalls } from './etcd/v3/host/calls.ts'
import { KEYS, requestsOf, VALUE_BYTES } from './etcd/v3/requests.ts'
import { cpuMicros } from './host.ts'
import { runBench } from './output.ts'

const HELP = `Loads an etcd with v3 puts, or with linearizable ranges of one key. Both write values of ${VALUE_BYTES} bytes to /bench/.

usage: node build/cli/launch.mjs test/bench/etcd-load.ts put|range http://HOST:PORT [OPTION]...

  --connections N  (64)
  --depth N        calls under way on each connection (1)
  --seconds N      (3)
  --keys N         keys that are used in turn (${KEYS})
  --pid N          the server's process, to report its processor time for a call
`
const FILL = { connections: 1, depth: 64 }

async function main(): Promise<void> {
  const text = { type: 'string' } as const
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      connections: text,
      depth: text,
      seconds: text,
      keys: text,
      pid: text,
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) {
    process.stdout.write(HELP)
    return
  }
  const [operation, url = ''] = positionals
  if ((operation !== 'put' && operation !== 'range') || !/^http:\/\/[\w.-]+:\d+\/?$/.test(url))
    throw new UserError('expected put or range, and http://HOST:PORT', 'see --help')
  const shape = {
    connections: countOf('--connections', values.connections, { otherwise: 64, max: 10_000 }),
    depth: countOf('--depth', values.depth, { otherwise: 1, max: 1_000 }),
  }
  const seconds = countOf('--seconds', values.seconds, { otherwise: 3, max: 600 })
  const keys = countOf('--keys', values.keys, { otherwise: KEYS, max: 1_000_000 })
  const pid = countOf('--pid', values.pid, { otherwise: 0, max: 2 ** 22 })
  const requests = requestsOf(operation, keys)
  if (operation === 'range') await runCalls(url, requestsOf('put', keys), FILL, { count: keys })
  const before = pid === 0 ? 0 : await cpuMicros(pid)
  const { count, perSecond, p50Ms, p99Ms, generatorShare } = await runCalls(url, requests, shape, { seconds })
  const server =
    pid === 0 ? '' : `, server ${(((await cpuMicros(pid)) - before) / count).toFixed(1)} µs a call`
  console.log(
    `${perSecond.toFixed(0)} calls/s, p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms${server}, ` +
      `generator ${((generatorShare * 1e6) / perSecond).toFixed(1)} µs a call (${(generatorShare * 100).toFixed(0)} % of a core)`,
  )
}

await runBench('etcd', main)
