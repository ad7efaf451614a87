import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { Fields } from '../../release/fields.ts'
import type { Group, Machine } from '../rollout/model.ts'
import { databaseFile, lockFolder, openDatabase } from './database.ts'
import { readGroups, readMachines } from './rows.ts'
import { Store } from './store.ts'

const FORMAT = 'orlop-update-server'
const VERSION = 1

/** Exports a server's state as JSON, without history and tokens. The server may keep running. */
export function exportState(folder: string): string {
  const file = databaseFile(folder)
  if (!existsSync(file)) throw new UserError(`${file} is not there`, 'name the folder of a server by --data')
  const database = openDatabase(folder)
  try {
    database.exec('BEGIN') // One moment for both tables.
    const groups = readGroups(database)
    const machines = readMachines(database).map(({ machine }) => machine)
    database.exec('COMMIT')
    return JSON.stringify({ format: FORMAT, version: VERSION, groups, machines })
  } finally {
    database.close()
  }
}

/**
 * Imports an export into an empty server. Running roll-outs are paused for an operator to review, because events since
 * the export are unknown.
 *
 * @throws UserError when the file is no export, or the server has groups of its own
 */
export async function importState(
  folder: string,
  file: string | undefined,
  log: (line: string) => void,
): Promise<void> {
  if (file === undefined) throw new UserError('which file? serve import FILE')
  const { groups, machines } = readExport(await readFile(file, 'utf8'), file)
  const lock = lockFolder(folder)
  const store = new Store(folder, log)
  try {
    if (store.groups().length > 0)
      throw new UserError(`${databaseFile(folder)} has groups already`, 'name a new folder by --data')
    for (const group of groups) store.putGroup(paused(group))
    for (const machine of machines) store.putMachine(machine, { isDurable: true, isSeen: false })
    if (!(await store.settled())) throw new UserError(`${databaseFile(folder)} was not written`)
  } finally {
    await store.close()
    lock.close()
  }
  log(
    `${groups.length} groups and ${machines.length} machines; roll-outs are paused until somebody resumes them`,
  )
}

function paused(group: Group): Group {
  if (group.rollout?.state !== 'running') return group
  return { ...group, rollout: { ...group.rollout, state: 'paused', why: 'it comes from an export' } }
}

function readExport(text: string, file: string): { groups: Group[]; machines: Machine[] } {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    throw new UserError(`${file} is no JSON`)
  }
  const fields = new Fields(value, file)
  fields.text('format', /^orlop-update-server$/, `"${FORMAT}"`)
  fields.integer('version', 1, VERSION)
  const item = (one: unknown, where: string): unknown => {
    const fields = new Fields(one, where)
    fields.text('id', /^[\x21-\x7e]{1,128}$/, 'an id')
    return one
  }
  return {
    groups: fields.list('groups', 100, item) as Group[],
    machines: fields.list('machines', 200_000, (one, where) => {
      const machine = new Fields(one, where)
      machine.text('group', /^.{1,64}$/, 'the name of a group')
      machine.text('version', /^/, 'a text')
      machine.integer('lastSeen', 0)
      machine.list('failed', 32, version => version)
      return item(one, where)
    }) as Machine[],
  }
}
