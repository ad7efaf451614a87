import { type Absence, decodeAbsence } from '#lib/apps/drain/holds.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { KeyFolder } from '../store/folder.ts'

const ABSENCES_KEY = '/_orlop/restarts'

/** `openAbsences` returns a copy of the records of restarting homes, by machine ID. */
export function openAbsences(keys: KeyStore, clock: Clock, onChange: () => void): KeyFolder<Absence> {
  return new KeyFolder(ABSENCES_KEY, { keys, clock, onChange, decode: decodeAbsence })
}
