import type { Operation } from './requests.ts'

/** `V3Load` describes calls without a pause, to the leader. */
export interface V3Load {
  /** Operation, nodes, connections, such as `v3-put-1-64`; `v3-put-1-1x64` has 64 calls on one connection. */
  id: string
  operation: Operation
  nodes: 1 | 3
  connections: number
  /** The calls that are under way on each connection. */
  depth: number
  /** Our rate must be this many times the original's. */
  ratioMin: number
  /** Our p99 must be no higher than the original's. */
  boundsP99: boolean
}

/** `V3FanOut` describes watches of one key that all get one event. Each connection has one stream. */
export interface V3FanOut {
  id: string
  nodes: 1
  connections: number
  watches: number
}

const OPERATIONS = ['put', 'range'] as const
const LEADS = { put: 1.5, range: 2 }

export const V3_LOADS: readonly V3Load[] = [
  ...loads(1, 64, 1).map(load => ({ ...load, ratioMin: LEADS[load.operation], boundsP99: true })),
  ...loads(1, 256, 1),
  ...loads(1, 1, 64),
  ...loads(3, 64, 1),
]

export const V3_FAN_OUTS: readonly V3FanOut[] = [
  { id: 'v3-watch-1-100x100', nodes: 1, connections: 100, watches: 10_000 },
  { id: 'v3-watch-1-10000', nodes: 1, connections: 10_000, watches: 10_000 },
]

/** `V3_IDS` lists the names for `--only`. */
export const V3_IDS: readonly string[] = [
  ...[...V3_LOADS, ...V3_FAN_OUTS].map(({ id }) => id),
  'v3-memory',
  'v3-idle',
]

/** `BEFORE_V3` is the last commit whose etcd had only v2. */
export const BEFORE_V3 = '0ab11a3e'
/** A member that never saw v3 may have this much more memory than one of `BEFORE_V3`. */
export const IDLE_GROWTH_MIB_MAX = 3

function loads(nodes: 1 | 3, connections: number, depth: number): V3Load[] {
  return OPERATIONS.map(operation => {
    const id = `v3-${operation}-${nodes}-${connections}${depth === 1 ? '' : `x${depth}`}`
    return { id, operation, nodes, connections, depth, ratioMin: 1, boundsP99: false }
  })
}
