import { lstat, writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { parseJson } from '#lib/text/json.ts'
import { Fields } from '../../release/fields.ts'
import { FLEET_MAX } from '../rollout/fleet.ts'
import type { Group, Machine } from '../rollout/model.ts'
import { readGroup, readMachine } from '../saved.ts'
import { databaseFile, lockFolder, needDatabase, openDatabase } from './database.ts'
import { readGroups, readMachines } from './rows.ts'
import { Store } from './store.ts'

const FORMAT = 'orlop-update-server'
const VERSION = 1
/** Node's limit for a string. A full fleet takes about 60 MB, and several times that indented and in UTF-16. */
const BYTES_MAX = 500 * 1024 * 1024
/** A machine has at most 53 values. */
const VALUES_MAX = FLEET_MAX.machines * 64
/** An export holds the names of machines, like the data folder. */
const MODE = 0o600

/** Exports a server's state as JSON, without history and tokens. The server may keep running. */
export function exportState(folder: string, warn?: (line: string) => void): string {
  needDatabase(folder)
  const database = openDatabase(folder)
  try {
    database.exec('BEGIN') // One moment for both tables.
    const groups = readGroups(database, warn)
    const machines = readMachines(database, warn).map(({ machine }) => machine)
    database.exec('COMMIT')
    return JSON.stringify({ format: FORMAT, version: VERSION, groups, machines })
  } finally {
    database.close()
  }
}

/** Writes an export to a file atomically. @throws UserError */
export async function exportToFile(folder: string, file: string, log: (line: string) => void): Promise<void> {
  if (resolve(file).startsWith(resolve(databaseFile(folder))))
    throw new UserError(`${file} belongs to the database`, 'choose another file for the export')
  const text = `${exportState(folder, log)}\n`
  const there = await unlessAbsent(lstat(file))
  try {
    // A device, pipe or link, such as /dev/stdout, must not be replaced.
    if (there?.isFile() === false) await writeFile(file, text, { mode: MODE })
    else await replaceFile(file, text, { mode: MODE })
  } catch (error) {
    // The message should name the user's file, not the temporary one.
    throw errorCode(error) === undefined ? error : Object.assign(error as Error, { path: file })
  }
  log(`exported to ${file}`)
}

/**
 * Imports an export into an empty server. Running roll-outs are paused for an operator to review, because events since
 * the export are unknown.
 *
 * @throws UserError when the file is not a valid export, or the server is not empty
 */
export async function importState(
  folder: string,
  file: string | undefined,
  log: (line: string) => void,
): Promise<void> {
  if (file === undefined) throw new UserError('the file is missing; usage: serve import FILE')
  const { groups, machines } = readExport(await readText(file, { bytesMax: BYTES_MAX }), file, log)
  const lock = lockFolder(folder)
  const store = new Store(folder, log)
  try {
    if (store.groups().length > 0)
      throw new UserError(`${databaseFile(folder)} has groups already`, 'choose a new folder with --data')
    if (store.machines().length > 0)
      throw new UserError(`${databaseFile(folder)} has machines already`, 'choose a new folder with --data')
    for (const group of groups) store.putGroup(paused(group))
    for (const machine of machines) store.putMachine(machine, { isDurable: true, isSeen: false })
    if (!(await store.settled())) throw new UserError(`${databaseFile(folder)} was not written`)
  } finally {
    await store.close()
    lock.close()
  }
  log(`${groups.length} groups and ${machines.length} machines; roll-outs are paused until you resume them`)
}

function paused(group: Group): Group {
  if (group.rollout?.state !== 'running') return group
  return { ...group, rollout: { ...group.rollout, state: 'paused', why: 'it was imported' } }
}

function readExport(
  text: string,
  file: string,
  log: (line: string) => void,
): { groups: Group[]; machines: Machine[] } {
  const fields = new Fields(parseJson(text, file, VALUES_MAX), file)
  fields.text('format', /^orlop-update-server$/, `"${FORMAT}"`)
  fields.integer('version', 1, VERSION)
  fields.only(['format', 'version', 'groups', 'machines'])
  const refuse = (problem: UserError): never => {
    throw problem
  }
  const undated: string[] = []
  const groups = fields.list('groups', FLEET_MAX.groups, (one, where) => readGroup(one, where, refuse))
  const machines = fields.list('machines', FLEET_MAX.machines, (one, where) => {
    if (!new Fields(one, where).has('firstSeen')) undated.push(where)
    return readMachine(one, where, refuse)
  })
  for (const [name, list] of Object.entries({ groups, machines })) {
    const places = new Map<string, number>()
    for (const [at, { id }] of list.entries()) {
      if (places.has(id))
        throw fields.error(`${name}[${at}]: id ${id} duplicates that of ${name}[${places.get(id)}]`)
      places.set(id, at)
    }
  }
  const { size } = new Set([...groups.map(({ id }) => id), ...machines.map(({ group }) => group)])
  if (size > FLEET_MAX.groups)
    throw fields.error(`it names ${size} groups, and the limit is ${FLEET_MAX.groups}`)
  const others = undated.length > 1 ? ` (also for ${undated.length - 1} more machines)` : ''
  if (undated.length > 0) log(`${undated[0]}: firstSeen is missing, and is set to lastSeen${others}`)
  return { groups, machines }
}
