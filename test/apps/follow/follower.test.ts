// The follower, the receiver and the overlay on real files and a real socket. The database is an imitation.

import { execFileSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import t, { type Test } from 'tap'
import { findDatabases, openDatabase } from '../../../daemons/apps/backup/follow/host/database.ts'
import { Segments } from '../../../daemons/apps/backup/follow/host/segments.ts'
import type { Cursor } from '../../../daemons/apps/backup/follow/wal.ts'
import { until } from '../../fleet/lib/live.ts'
import { Random } from '../../lib/random.ts'
import { BASE, controlOf, FakeDatabase, FakeLog, GEOMETRY } from './fake.ts'
import { filesOf, PLACE, Rig } from './rig.ts'

t.jobs = 16

/** Returns a database that is followed, and has a backup. */
async function followed(t: Test) {
  const [rig, random] = [await Rig.open(), new Random(7)]
  t.teardown(() => rig[Symbol.asyncDispose]())
  const database = new FakeDatabase(`${rig.folder}/data`)
  const write = (count = 20): void => {
    database.log.fill(random, count)
    database.flush()
  }
  const point = (name = 'point'): string => {
    rig.begun++
    cpSync(database.folder, `${rig.folder}/${name}`, { recursive: true })
    return `${rig.folder}/${name}`
  }
  write()
  rig.follow(filesOf(database.folder))
  await rig.caughtUp()
  write()
  return { rig, database, log: database.log, write, point, copy: point(), atPoint: database.log.cursor }
}

/** Returns where recovery would end. */
async function endOf(folder: string): Promise<Cursor> {
  await using database = await openDatabase(filesOf(folder), PLACE)
  await using segments = new Segments(database.wal, database.control)
  return await segments.end(database.control)
}

function storedFiles({ folder }: Rig): string[] {
  const names = readdirSync(`${folder}/logs`, { recursive: true, encoding: 'utf8' })
  return names
    .filter(name => name.endsWith('.log'))
    .sort()
    .map(name => `${folder}/logs/${name}`)
}

function openFilesBelow(folder: string): string[] {
  const targets = readdirSync('/proc/self/fd').map(fd => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`)
    } catch {
      return ''
    }
  })
  return targets.filter(path => path.startsWith(folder))
}

/** Writes more than a sender keeps in memory, so that all after it stays in the files. It ends in segment 9. */
async function fillWindow({ follower }: Rig, database: FakeDatabase): Promise<void> {
  database.log.add(Buffer.alloc(9 << 20))
  database.flush()
  await until(() => follower.state.kind === 'following' && follower.state.bytes > 9 << 20)
}

const problemOf = ({ follower: { state } }: Rig) => (state.kind === 'following' ? state.problem : undefined)

t.test('a backup and its log are the database, also across segments', async t => {
  const { rig, database, log, write, copy } = await followed(t)
  log.add(Buffer.alloc(2_500_000, 'a secret row'))
  log.switch()
  write()
  await rig.caughtUp()
  await rig.restore(filesOf(copy))
  t.strictSame(await endOf(copy), log.cursor)
  for (const number of [0, 1, 2, 3]) {
    const path = database.segment(number)
    t.ok(readFileSync(path).equals(readFileSync(path.replace(database.folder, copy))), `segment ${number}`)
  }
  t.equal(statSync(database.segment(3).replace(database.folder, copy)).mode & 0o777, 0o640)
  t.notOk(storedFiles(rig).some(path => readFileSync(path).includes('a secret row')))
  await rig.restore(filesOf(copy))
  t.strictSame([await endOf(copy), rig.bugs, rig.breaks], [log.cursor, [], []], 'it can be repeated')
})

t.test('segments that a checkpoint renames or removes are still sent, and then let go', async t => {
  const { rig, database, log, write, copy } = await followed(t)
  rig.refusal = 'it is away'
  await until(() => problemOf(rig) === 'it is away')
  await fillWindow(rig, database)
  for (const _ of [0, 1]) {
    write()
    log.switch()
  }
  write()
  await until(() => [9, 10, 11].every(number => openFilesBelow(database.segment(number)).length > 0))
  // This one gets its pages and loses its name between two polls.
  log.switch()
  write()
  log.switch()
  database.checkpoint()
  renameSync(database.segment(12), database.segment(15))
  renameSync(database.segment(9), database.segment(14))
  for (const number of [10, 11]) rmSync(database.segment(number))
  rig.refusal = undefined
  await rig.caughtUp()
  await rig.restore(filesOf(copy))
  t.strictSame([await endOf(copy), rig.breaks], [log.cursor, []])
  t.strictSame(
    openFilesBelow(database.folder).filter(path => path.endsWith('(deleted)')),
    [],
  )
  await rig.follower.stop()
  t.strictSame(openFilesBelow(database.folder), [])
})

t.test('a gap ends the stream, and a restore ends at it', async t => {
  const { rig, database, log, write, point, copy } = await followed(t)
  write()
  await rig.caughtUp()
  const [beforeGap, brokenAt] = [log.cursor, Date.now()]
  log.switch()
  write()
  log.switch()
  database.checkpoint()
  rmSync(database.segment(1))
  await rig.caughtUp(after => after === 1)
  t.strictSame(rig.breaks, ['its log was overwritten before it was sent'])
  const second = point('second')
  write()
  await rig.caughtUp()
  t.ok((await rig.restore(filesOf(copy), 1)).time <= brokenAt, 'it promises no later time')
  t.equal((await endOf(copy)).last, beforeGap.at)
  await rig.restore(filesOf(second))
  t.strictSame(await endOf(second), log.cursor)
})

t.test('nothing is sent of a database that has started again, or has a new tablespace', async t => {
  const breaks: Record<string, (database: FakeDatabase) => void> = {
    'it has started again': database => database.start(),
    'its tablespaces have changed': ({ log }) => log.add(Buffer.from('/elsewhere'), 5),
  }
  await Promise.all(
    Object.entries(breaks).map(async ([why, act]) => {
      const { rig, database, log, write, copy } = await followed(t)
      write()
      await rig.caughtUp()
      const sent = log.cursor
      act(database)
      write()
      await rig.caughtUp(after => after === 1)
      await rig.restore(filesOf(copy))
      t.strictSame([await endOf(copy), rig.breaks], [sent, [why]])
    }),
  )
})

t.test('a backup machine that restarts goes on, unless it has lost something', async t => {
  const { rig, log, write, copy } = await followed(t)
  await rig.caughtUp()
  await rig.stopReceiver()
  // Its power was cut during a write.
  writeFileSync(storedFiles(rig).at(-1), Buffer.from([200, 0, 0, 0, 1, 2, 3]), { flag: 'a' })
  write()
  await until(() => /does not answer/.test(problemOf(rig)))
  await rig.startReceiver()
  await rig.caughtUp()
  t.equal((await rig.restore(filesOf(copy))).isDamaged, undefined)
  t.strictSame([await endOf(copy), rig.breaks], [log.cursor, []])
  await rig.stopReceiver()
  rmSync(storedFiles(rig).at(-1))
  await rig.startReceiver()
  await until(() => rig.breaks.length > 0)
  t.strictSame([rig.breaks, rig.bugs], [['its backup machine has lost a part of the log'], []])
})

t.test('a stored log that is damaged or cut anywhere gives a moment at or after the backup', async t => {
  const { rig, log, write, copy, atPoint } = await followed(t)
  for (let frames = 0; frames < 4; frames++) {
    write()
    await rig.caughtUp()
  }
  await rig.follower.stop()
  const [path, random, reached] = [storedFiles(rig).at(-1), new Random(3), new Set<number>()]
  const whole = readFileSync(path)
  for (let round = 0; round < 20; round++) {
    const [at, damaged, folder] = [random.below(whole.length), Buffer.from(whole), `${copy}${round}`]
    damaged[at] ^= 1 << random.below(8)
    writeFileSync(path, round % 2 === 0 ? damaged : whole.subarray(0, at))
    cpSync(copy, folder, { recursive: true })
    const [{ isDamaged }, end] = [await rig.restore(filesOf(folder)), await endOf(folder)]
    t.strictSame([isDamaged, end.at >= atPoint.at, end.at < log.cursor.at], [true, true, true])
    t.strictSame(
      end,
      log.cursors.find(({ at }) => at === end.at),
    )
    reached.add(end.at)
  }
  t.ok(reached.size >= 3 && reached.has(atPoint.at))
  writeFileSync(path, whole)
  rig.password = 'another'
  t.has(await rig.restore(filesOf(copy)), { isDamaged: true, bytes: 0, time: 0 })
})

t.test('a log changes nothing of a backup that is ahead of it, or of another history', async t => {
  const { rig, database, log, write, copy } = await followed(t)
  write()
  await rig.caughtUp()
  await rig.follower.stop()
  const refuses = async (folder: string, why: RegExp | undefined): Promise<void> => {
    const path = database.segment(0).replace(database.folder, folder)
    const before = readFileSync(path)
    await (why ? t.rejects(rig.restore(filesOf(folder)), why) : rig.restore(filesOf(folder)))
    t.ok(readFileSync(path).equals(before), `${why}`)
  }
  // Its last record is as long as the true one, so the next true record would link to it.
  const other = new FakeDatabase(`${rig.folder}/other`, new FakeLog(8))
  other.log.fill(new Random(7), 44)
  const [from, to] = log.cursors.slice(other.log.cursors.length - 1)
  other.log.add(Buffer.alloc(log.slice(to.last).readUInt32LE() - 24, 'other'))
  other.flush()
  t.strictSame([other.log.cursors.at(-2), other.log.cursor.at], [from, to.at])
  await refuses(other.folder, /the log does not belong to the backup/)
  await refuses(new FakeDatabase(`${rig.folder}/older`).folder, /the log has a gap/)
  writeFileSync(`${copy}/global/pg_control`, controlOf({ state: 1 }))
  await refuses(copy, /the database was shut down when the backup was made/)
  log.add(Buffer.from('in the same page'))
  write()
  await refuses(database.folder, undefined)
})

t.test('a newer backup drops the log that it has, and no more', async t => {
  const { rig, log, write, point, copy } = await followed(t)
  write()
  await rig.caughtUp()
  const second = point('second')
  write()
  await rig.caughtUp()
  const names = () => storedFiles(rig).map(path => path.split('/').at(-1))
  await rig.store.prune('shop', { generation: 0, number: 1 })
  t.strictSame(names(), ['2-1.log', '3-2.log'], 'backup 2 is not whole yet')
  await rig.restore(filesOf(copy), 1)
  await rig.store.prune('shop', { generation: 0, number: 2 })
  t.strictSame(names(), ['3-2.log'])
  await rig.restore(filesOf(second))
  t.strictSame([await endOf(copy), await endOf(second)], [log.cursor, log.cursor])
  for (const other of [
    { generation: 1, number: 2 },
    { generation: 0, number: 3 },
    { generation: 0, number: 0 },
  ])
    t.strictSame(await rig.store.logsFor('shop', other), [])
  await rig.follower.stop()
  await until(async () => {
    await rig.store.prune('shop', { generation: 1, number: 1 })
    return readdirSync(`${rig.folder}/logs/shop`).length === 0
  })
})

t.test('an idle database writes nothing on the backup machine', async t => {
  const { rig } = await followed(t)
  await rig.caughtUp()
  const [bytes, now] = [await rig.store.bytesOf('shop'), Date.now()]
  await rig.caughtUp()
  const [{ time }] = await rig.store.logsFor('shop', { generation: 0, number: 1 })
  t.strictSame([await rig.store.bytesOf('shop'), time > now], [bytes, true])
})

t.test('links, FIFOs and huge files of a container reach nothing, and hold nothing up', async t => {
  const { rig, database, log, write, copy } = await followed(t)
  const victim = `${rig.folder}/victim`
  writeFileSync(victim, 'of the machine')
  symlinkSync(victim, database.segment(5))
  execFileSync('mkfifo', [database.segment(6)])
  writeFileSync(database.segment(7), '')
  truncateSync(database.segment(7), 2 ** 40)
  log.switch()
  write()
  await rig.caughtUp()
  t.strictSame([openFilesBelow(victim), openFilesBelow(database.segment(6))], [[], []])
  const next = database.segment(1).replace(database.folder, copy)
  for (const plant of [
    () => symlinkSync(victim, next),
    () => symlinkSync(`${victim}2`, next),
    () => execFileSync('mkfifo', [next]),
    () => mkdirSync(next),
  ]) {
    plant()
    await t.rejects(rig.restore(filesOf(copy)), /pg_wal\/\w+ is not a file/)
    rmSync(next, { recursive: true })
  }
  renameSync(`${copy}/pg_wal`, `${rig.folder}/outside`)
  symlinkSync(`${rig.folder}/outside`, `${copy}/pg_wal`)
  await t.rejects(rig.restore(filesOf(copy)), /its pg_wal is outside the app's data/)
  t.strictSame(
    [readFileSync(victim, 'utf8'), readdirSync(`${rig.folder}/outside`).length],
    ['of the machine', 1],
  )
  t.notOk(readdirSync(rig.folder).includes('victim2'))
})

t.test('databases are found in the layouts of images, and each that cannot be followed says why', async t => {
  await using rig = await Rig.open()
  const [top, wal] = [`${rig.folder}/top`, `${rig.folder}/wal`]
  const changes: Record<string, (folder: string) => void> = {
    '18/docker': () => {},
    damaged: folder => writeFileSync(`${folder}/global/pg_control`, controlOf().fill(1, 100, 101)),
    minimal: folder => writeFileSync(`${folder}/global/pg_control`, controlOf({ level: 0 })),
    newer: folder => writeFileSync(`${folder}/global/pg_control`, controlOf({ version: 1900 })),
    promoted: folder => writeFileSync(`${folder}/pg_wal/000000020000000000000FFF`, ''),
    'space-inside': folder => symlinkSync('/wal/space', `${folder}/pg_tblspc/16384`),
    'space-outside': folder => symlinkSync('/tmp/space', `${folder}/pg_tblspc/16384`),
    standby: folder => writeFileSync(`${folder}/standby.signal`, ''),
    'wal-inside': folder => {
      renameSync(`${folder}/pg_wal`, `${wal}/linked`)
      symlinkSync('/wal/linked', `${folder}/pg_wal`)
    },
    'wal-mounted': folder => {
      renameSync(`${folder}/pg_wal`, `${wal}/mounted`)
      mkdirSync(`${folder}/pg_wal`)
    },
    'wal-skipped': folder => {
      rmSync(`${folder}/pg_wal`, { recursive: true })
      symlinkSync('/skipped', `${folder}/pg_wal`)
    },
  }
  mkdirSync(wal)
  for (const [name, change] of Object.entries(changes)) change(new FakeDatabase(`${top}/${name}`).folder)
  symlinkSync(new FakeDatabase(`${rig.folder}/of-another-app`).folder, `${top}/link`)
  const targets = {
    '/var/lib/postgresql/': PLACE,
    '/wal': '/srv/wal',
    '/skipped': 'volume skipped',
    '/var/lib/postgresql/wal-mounted/pg_wal': '/srv/wal/mounted',
  }
  const mounts = Object.entries(targets).map(([target, key]) => ({ service: 'db', target, key }))
  const files = {
    paths: new Map([
      [PLACE, top],
      ['/srv/wal', wal],
    ]),
    mounts,
  }
  const verdicts: string[] = []
  for (const place of await findDatabases(files)) {
    const why = await openDatabase(files, place).then(
      one => one[Symbol.asyncDispose](),
      error => error.message,
    )
    verdicts.push(`${place.slice(PLACE.length + 1)}: ${why ?? 'followed'}`)
  }
  t.strictSame(verdicts, [
    '18/docker: followed',
    'damaged: its global/pg_control is damaged',
    'minimal: it runs with wal_level=minimal',
    'newer: its format is not that of PostgreSQL 13 to 18',
    'promoted: it is changing its timeline',
    'space-inside: followed',
    "space-outside: it has a tablespace outside the app's data",
    'standby: it is a standby',
    'wal-inside: followed',
    'wal-mounted: followed',
    "wal-skipped: its pg_wal is outside the app's data",
  ])
  t.strictSame(openFilesBelow(top), [])
})

t.test('a record that is too long for a frame ends the stream, and the next begins behind it', async t => {
  await using rig = await Rig.open()
  const database = new FakeDatabase(`${rig.folder}/data`, new FakeLog(18))
  rig.follow(filesOf(database.folder))
  await rig.caughtUp()
  database.log.add(Buffer.alloc(16 << 20))
  database.checkpoint()
  await until(() => rig.breaks.length > 0)
  await rig.caughtUp()
  t.strictSame(rig.breaks, ['its log has a record of over 16 MiB'])
})

t.test('a checkpoint on a page with another address is not believed', async t => {
  await using rig = await Rig.open()
  const database = new FakeDatabase(`${rig.folder}/data`)
  const path = database.segment(0)
  writeFileSync(path, readFileSync(path).fill(0, 8, 16))
  await t.rejects(endOf(database.folder), /its log lacks the last checkpoint/)
})

t.test('deleted files are held only up to a bound', async t => {
  await using rig = await Rig.open()
  const database = new FakeDatabase(`${rig.folder}/data`)
  await using opened = await openDatabase(filesOf(database.folder), PLACE)
  const segmentBytes = 128 << 20
  await using segments = new Segments(opened.wal, { ...GEOMETRY, segmentBytes })
  const deleteOne = async (number: number): Promise<void> => {
    const first = new FakeLog(1, BASE + number * segmentBytes)
    first.add(Buffer.alloc(0))
    writeFileSync(database.segment(number), first.slice(first.base))
    await segments.hold(BASE)
    rmSync(database.segment(number))
    await segments.hold(BASE)
  }
  for (const number of [1, 2, 3, 4]) await deleteOne(number)
  await t.rejects(deleteOne(5), /its log was deleted before it was sent/)
})
