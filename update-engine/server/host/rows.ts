import type { DatabaseSync } from 'node:sqlite'
import type { Group, Machine } from '../rollout/model.ts'
import { type OnInvalid, readGroup, readMachine, rowName } from '../saved.ts'

const WARNINGS_MAX = 20

type Warn = (line: string) => void

/** The groups that a database has. Invalid fields are replaced and reported; the rows stay as they are. */
export function readGroups(database: DatabaseSync, warn: Warn = () => {}): Group[] {
  const rows = database.prepare('SELECT id, data FROM groups ORDER BY id').all()
  return warning(warn, onInvalid =>
    rows.map(({ id, data }) => readGroup(JSON.parse(String(data)), rowName('group', id), onInvalid)),
  )
}

/** The machines that a database has, with the numbers of their rows; see `readGroups`. */
export function readMachines(
  database: DatabaseSync,
  warn: Warn = () => {},
): { number: number; machine: Machine }[] {
  const rows = database
    .prepare('SELECT number, id, data, at FROM machines LEFT JOIN seen USING (number) ORDER BY number')
    .all()
  return warning(warn, onInvalid =>
    rows.map(({ number, id, data, at }) => {
      const machine = readMachine(JSON.parse(String(data)), rowName('machine', id), onInvalid)
      machine.lastSeen = Math.max(machine.lastSeen, Number(at ?? 0))
      return { number: Number(number), machine }
    }),
  )
}

function warning<T>(warn: Warn, read: (onInvalid: OnInvalid) => T): T {
  let count = 0
  const result = read(({ message }, remedy) => {
    if (++count <= WARNINGS_MAX) warn(`${message}; ${remedy}`)
  })
  if (count > WARNINGS_MAX) warn(`and ${count - WARNINGS_MAX} more invalid fields`)
  return result
}
