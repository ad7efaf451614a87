// The list of active services, from which meshd makes names.

import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { UnitDirectory } from '../../daemons/fleet/agent/host/files.ts'
import { SILENT } from '../../daemons/fleet/log.ts'
import { FleetNode } from '../../daemons/fleet/node.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { TestFleet } from './lib/fleet.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1\n'

function setUp(t) {
  const disk = { written: [], warnings: [], isFull: false }
  const writeActive = async text => {
    if (disk.isFull) throw new Error('no space left')
    disk.written.push(text)
  }
  const f = new TestFleet({
    build: options => new FleetNode({ ...options, writeActive }),
    log: () => ({ ...SILENT, warn: line => disk.warnings.push(line) }),
  })
  t.teardown(() => f.close())
  return { f, disk, machine: f.add('a') }
}

t.test('it has the active services, is written only on a change, and needs no store', async t => {
  const { f, disk, machine } = setUp(t)
  for (const name of ['web@1.service', 'db.service']) await f.put(name, UNIT, 'launched')
  await f.put('idle.service', UNIT, 'loaded')
  await f.put('tick.timer', '[Timer]\nOnCalendar=daily\n', 'launched')
  t.ok(await f.untilRuns({ 'web@1.service': 1, 'db.service': 1, 'tick.timer': 1 }))
  await f.clock.advance(1_000)
  t.equal(disk.written.at(-1), 'db.service\nweb@1.service\n')
  disk.written.length = 0
  await f.clock.advance(70_000)
  t.strictSame(disk.written, [])

  f.etcd.isDown = true
  await f.clock.advance(40_000)
  machine.systemd.end('db.service', 'failed', 'failed')
  await f.clock.advance(500)
  t.strictSame(disk.written, ['web@1.service\n'])

  await f.kill(machine)
  f.start(machine)
  await f.clock.advance(1_000)
  t.strictSame(disk.written.slice(1), ['web@1.service\n'], 'a new daemon never writes an empty list first')
  await f.stop(machine)
  t.equal(disk.written.at(-1), '')
})

t.test('a failure to write it disturbs no unit, and is logged once', async t => {
  const { f, disk } = setUp(t)
  disk.isFull = true
  await f.put('web.service', UNIT, 'launched')
  t.ok(await f.untilRuns({ 'web.service': 1 }))
  await f.clock.advance(20_000)
  t.match(await f.read(f.keys.state('web.service', 'a')), /"activeState":"active"/)
  t.strictSame(disk.warnings, ['could not update the list of active services: no space left'])
  disk.isFull = false
  await f.clock.advance(6_000)
  t.strictSame(disk.written, ['web.service\n'])
})

t.test('it lies beside the units, and is replaced by a rename', async t => {
  const folder = await ownFolder(t)
  const path = join(folder, 'active')
  const files = new UnitDirectory(join(folder, 'units'))
  await files.writeActive('a.service\n')
  const { ino } = await stat(path)
  await files.writeActive('b.service\n')
  t.equal(await readFile(path, 'utf8'), 'b.service\n')
  t.not((await stat(path)).ino, ino)
  t.strictSame(await readdir(folder), ['active'])
})
