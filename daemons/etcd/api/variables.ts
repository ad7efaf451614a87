import type { MemberService } from '../member/service.ts'
import type { MemberProgress } from '../raft/raft.ts'
import { STATES } from './statistics.ts'

/** `MemoryFacts` holds the memory use of this process, in bytes. */
export interface MemoryFacts {
  residentBytes: number
  heapBytes: number
  heapUsedBytes: number
  /** Outside of the heap: buffers. */
  externalBytes: number
}

export interface VariableFacts {
  commandLine: readonly string[]
  openFilesMax: number | undefined
  memory: MemoryFacts
}

const PROGRESS = {
  probe: 'ProgressStateProbe',
  replicate: 'ProgressStateReplicate',
  snapshot: 'ProgressStateSnapshot',
} as const satisfies Record<MemberProgress['state'], string>

/**
 * `renderVariables` writes `/debug/vars` as Go's expvar does, one line per variable. `memstats` has only the fields
 * that make sense here, under the names that tools expect.
 */
export function renderVariables(service: MemberService, facts: VariableFacts): string {
  const { residentBytes, heapBytes, heapUsedBytes, externalBytes } = facts.memory
  const memory = {
    Alloc: heapUsedBytes + externalBytes,
    Sys: residentBytes,
    HeapAlloc: heapUsedBytes,
    HeapSys: heapBytes,
    HeapIdle: heapBytes - heapUsedBytes,
    HeapInuse: heapUsedBytes,
  }
  const variables: [name: string, value: unknown][] = [
    ['cmdline', facts.commandLine],
    ['file_descriptor_limit', facts.openFilesMax ?? 0],
    ['memstats', memory],
    ['raft.status', raftStatus(service)],
  ]
  return `{\n${variables.map(([name, value]) => `"${name}": ${JSON.stringify(value)}`).join(',\n')}\n}\n`
}

function raftStatus(service: MemberService): unknown {
  const progress = service.progress().map(({ id, match, next, state }) => {
    // The leader is always up to date with its own log.
    const name = id === service.id ? PROGRESS.replicate : PROGRESS[state]
    return [id, { match, next, state: name }] as const
  })
  return {
    id: service.id,
    term: service.term,
    vote: service.vote === '' ? '0' : service.vote,
    commit: service.committedIndex,
    lead: service.leader === '' ? '0' : service.leader,
    raftState: STATES[service.role],
    applied: service.appliedIndex,
    progress: Object.fromEntries(progress),
    leadtransferee: '0',
  }
}
