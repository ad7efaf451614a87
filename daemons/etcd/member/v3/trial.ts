import { Status } from '#lib/grpc/status.ts'
import type { V3Command } from './codec.ts'
import { type V3Result, V3State } from './state.ts'
import { memoryStore } from './stores.ts'

/** `resultIfIdle` tries a command on an empty state. It returns the result if that state stays empty. */
export function resultIfIdle(command: V3Command): V3Result | undefined {
  const state = new V3State(memoryStore())
  const { store, users } = state
  const { revision, compactRevision } = store
  const result = state.apply(command, 0, true)
  if (result instanceof Status) return result
  const hasRecords = store.revision !== revision || store.compactRevision !== compactRevision
  const hasTables = store.alarms.length > 0 || [...store.leases()].length > 0 || !users.isPristine
  return hasRecords || hasTables ? undefined : result
}
