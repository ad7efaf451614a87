import { existsSync, mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { describeFailure, UserError } from '#lib/errors.ts'

/** Raised when the tables change in a way that an older server cannot read. */
const FORMAT = 1
/** "Orlp", so that the database of another program is not taken for ours. */
const APPLICATION = 0x4f726c70
const TABLES = `
  CREATE TABLE machines (number INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, data TEXT NOT NULL) STRICT;
  CREATE TABLE seen (number INTEGER PRIMARY KEY, at INTEGER NOT NULL) STRICT;
  CREATE TABLE groups (id TEXT PRIMARY KEY, data TEXT NOT NULL) STRICT, WITHOUT ROWID;
  CREATE TABLE happenings (
    number INTEGER PRIMARY KEY, at INTEGER NOT NULL, machine TEXT, isNews INTEGER NOT NULL, data TEXT NOT NULL
  ) STRICT;
  CREATE INDEX ofMachine ON happenings (machine, number) WHERE machine IS NOT NULL;
  CREATE INDEX news ON happenings (number) WHERE isNews = 1;
  CREATE TABLE samples (at INTEGER PRIMARY KEY, data TEXT NOT NULL) STRICT;
  CREATE TABLE tokens (name TEXT PRIMARY KEY, role TEXT NOT NULL, salt BLOB NOT NULL, hash BLOB NOT NULL) STRICT;
`
const BUSY_MS = 5000
/** The number of pages that the write-ahead log collects before a checkpoint. */
const CHECKPOINTS = 'PRAGMA wal_autocheckpoint = 4000'
const SQLITE_FULL = 13
const SQLITE_BUSY = 5

/** `databaseFile` says where a data folder has its database. */
export function databaseFile(folder: string): string {
  return join(folder, 'updates.db')
}

/** Refuses a data folder without a database, for commands that must not create one. @throws UserError */
export function needDatabase(folder: string): void {
  const file = databaseFile(folder)
  if (!existsSync(file))
    throw new UserError(`${file} does not exist`, 'set --data to the data folder of a server')
}

/**
 * Opens the database of a data folder, and makes it when there is none.
 *
 * @throws UserError for one that is damaged, of a newer server, or of another program
 */
export function openDatabase(folder: string): DatabaseSync {
  const file = databaseFile(folder)
  makeFolder(folder)
  // SQLite would delete the log, which holds the latest changes.
  if (hasBytes(`${file}-wal`) && !hasBytes(file))
    throw new UserError(
      `${file} is missing or empty, but its write-ahead log is there`,
      `restore it, or move ${file}-wal away to start empty`,
    )
  return withWords(file, () => {
    const database = new DatabaseSync(file, { timeout: BUSY_MS })
    try {
      prepare(database, file)
      return database
    } catch (error) {
      database.close()
      throw error
    }
  })
}

/** Another connection to a database that was opened. */
export function connect(folder: string): DatabaseSync {
  const file = databaseFile(folder)
  return withWords(file, () => {
    const database = new DatabaseSync(file, { timeout: BUSY_MS })
    database.exec(CHECKPOINTS)
    return database
  })
}

function hasBytes(file: string): boolean {
  return existsSync(file) && statSync(file).size > 0
}

function makeFolder(folder: string): void {
  // The folder is private because it holds machine names.
  mkdirSync(folder, { recursive: true, mode: 0o700 })
}

function prepare(database: DatabaseSync, file: string): void {
  const format = numberOf(database, 'user_version')
  if (format > FORMAT)
    throw new UserError(
      `${file} was written by a newer server (format ${format}, this one knows ${FORMAT})`,
      'run that version, or choose another folder with --data',
    )
  const hasTables = database.prepare('SELECT 1 FROM sqlite_schema').get() !== undefined
  if ((format > 0 || hasTables) && numberOf(database, 'application_id') !== APPLICATION)
    throw new UserError(`${file} is the database of another program`, 'choose another folder with --data')
  const problem = database.prepare('PRAGMA quick_check(1)').get()?.quick_check
  if (problem !== 'ok') throw damaged(file, String(problem).replaceAll(/\s+/g, ' '))
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; ${CHECKPOINTS}`)
  if (format === FORMAT) return
  // All or nothing, also when two begin at once.
  database.exec('BEGIN IMMEDIATE')
  if (numberOf(database, 'user_version') === 0)
    database.exec(`${TABLES}; PRAGMA application_id = ${APPLICATION}; PRAGMA user_version = ${FORMAT}`)
  database.exec('COMMIT')
}

function numberOf(database: DatabaseSync, pragma: string): number {
  return Number(database.prepare(`PRAGMA ${pragma}`).get()![pragma])
}

/**
 * Keeps a second server away from a data folder, for as long as this process lives. The lock is released when the
 * process dies.
 *
 * @throws UserError when there is one
 */
export function lockFolder(folder: string): DatabaseSync {
  const file = join(folder, 'serving.lock')
  makeFolder(folder)
  return withWords(file, () => {
    const lock = new DatabaseSync(file)
    try {
      lock.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE')
      return lock
    } catch (error) {
      lock.close()
      if (errorNumber(error) !== SQLITE_BUSY) throw error
      throw new UserError(
        `${folder} is in use by another update server`,
        'stop that server, or choose another folder with --data',
      )
    }
  })
}

/** Calls `use`, and turns database errors into messages that say what to do. */
export function withWords<T>(file: string, use: () => T): T {
  try {
    return use()
  } catch (error) {
    const known = describeDatabaseError(file, error)
    throw known ?? error
  }
}

/** Translates an SQLite error for the operator. Returns undefined for a bug. */
export function describeDatabaseError(file: string, error: unknown): UserError | undefined {
  if (error instanceof UserError) return undefined
  const number = errorNumber(error)
  if (number === undefined) return undefined
  const message = error instanceof Error ? error.message : String(error)
  // Extended numbers have the kind in their lowest byte.
  switch (number & 0xff) {
    case SQLITE_FULL:
      return new UserError(
        `${file}: no space left on the device`,
        'free some space; no acknowledged change is lost',
      )
    case 11: // SQLITE_CORRUPT
    case 26: // SQLITE_NOTADB
      return damaged(file, message)
    case SQLITE_BUSY:
      return new UserError(`${file} is locked by another program`, 'stop that program and try again')
    case 8: // SQLITE_READONLY
    case 10: // SQLITE_IOERR
    case 14: // SQLITE_CANTOPEN
      return new UserError(`${file}: ${message}`, 'check the folder, its owner and the disk')
    default:
      return undefined
  }
}

function damaged(file: string, how: string): UserError {
  return new UserError(
    `${file} is damaged (${how})`,
    'move it away and restart, after orlop serve import FILE --data DIR if you have an export; machines register again automatically',
  )
}

function errorNumber(error: unknown): number | undefined {
  if (typeof error !== 'object' || error === null || !('errcode' in error)) return undefined
  return typeof error.errcode === 'number' ? error.errcode : undefined
}

/** A failure in one line, whatever it is. */
export function lineOf(error: unknown): string {
  return describeFailure(error) ?? (error instanceof Error ? (error.stack ?? error.message) : String(error))
}
