// fleet takes the units that apps are made of.

import t, { type Test } from 'tap'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { nameProblem } from '#lib/fleet/unit/name.ts'
import { optionsProblem, optionsWarnings } from '#lib/fleet/unit/validate.ts'
import { TestFleet, type TestMachine } from './lib/fleet.ts'

const DB = 'reader.db.r1@1.service'
const HOME = 'reader.home.service'
const MINUTE_MS = 60_000

const textOf = (lines: string): string =>
  `[Service]\nExecStart=/usr/bin/docker start --attach %p.%i\nTimeoutStartSec=infinity\n\n[X-Container]\nMount="a b" on /c…\n\n[X-Fleet]\n${lines}\n`

function fleetOf(t: Test, count: number): [TestFleet, ...TestMachine[]] {
  const fleet = new TestFleet({ rebalanceMax: 5 })
  t.teardown(() => fleet.close())
  return [fleet, ...Array.from({ length: count }, (_, n) => fleet.add(`m${n}`, { metadata: { z: `${n}` } }))]
}

/** Returns the published state, such as `active running`. */
function said(fleet: TestFleet, name: string): string | undefined {
  const value = fleet.etcd.peek(fleet.keys.state(name, 'm0'))
  if (value === undefined) return undefined
  const { activeState, subState } = JSON.parse(value) as Record<string, string>
  return `${activeState} ${subState}`
}

t.test('names and options', async t => {
  t.equal(nameProblem('reader.my_db.v2.r12@20.service'), undefined)
  const spread = 'Spread=%p@*\nRebalance=no\nConflicts=reader.db.r*\nMachineMetadata=z=1'
  for (const lines of [spread, `MachineOf=${HOME}`, 'Global=true\nConflicts=reader.db.r*', 'MachineID=m1']) {
    t.equal(optionsProblem(parseUnit(textOf(lines))), undefined)
    t.strictSame(optionsWarnings(parseUnit(textOf(lines))), [])
  }
})

t.test('a home that is pinned keeps its units, and they wait for it', async t => {
  const [fleet, , home] = fleetOf(t, 2)
  await fleet.put(HOME, textOf('MachineMetadata=z=1'), 'launched')
  await fleet.put(DB, textOf(`MachineOf=${HOME}`), 'launched')
  t.ok(await fleet.untilRuns({ [DB]: 1 }))
  await fleet.put(HOME, textOf('MachineID=m1'), 'launched')
  await fleet.clock.advance(MINUTE_MS)
  t.strictSame(
    home!.systemd.calls.filter(call => call.endsWith(DB)),
    [`link ${DB}`, `start ${DB}`],
  )
  await fleet.crash(home!)
  await fleet.clock.advance(2 * MINUTE_MS)
  t.strictSame(fleet.whereRuns(DB), [])
  fleet.start(home!)
  t.ok(await fleet.untilRuns({ [DB]: 1 }))
  t.strictSame(fleet.whereRuns(DB), ['m1'])
})

t.test('versions conflict, and an instance can be global', async t => {
  const [fleet] = fleetOf(t, 2)
  const names = ['a.web.r1@1.service', 'a.web.r1@2.service', 'a.web.r2@1.service']
  for (const name of names) await fleet.put(name, textOf('Conflicts=a.web.r*'), 'launched')
  await fleet.put('a.log.r1@1.service', textOf('Global=true\nConflicts=a.log.r*'), 'launched')
  t.ok(await fleet.untilRuns({ 'a.log.r1@1.service': 2, [names[0]!]: 1, [names[1]!]: 1, [names[2]!]: 0 }))
  await fleet.destroy(names[0]!)
  t.ok(await fleet.untilRuns({ [names[2]!]: 1 }))
})

t.test('a start that lasts minutes is reported, blocks nothing, and can be ended', async t => {
  const [fleet, machine] = fleetOf(t, 1)
  const { systemd } = machine!
  systemd.jobMs = 60 * MINUTE_MS
  await fleet.put(DB, textOf(''), 'launched')
  await fleet.clock.advance(3 * MINUTE_MS)
  t.equal(said(fleet, DB), 'activating start')
  systemd.jobMs = 0
  await fleet.put('other.service', textOf(''), 'launched')
  t.ok(await fleet.untilRuns({ 'other.service': 1 }, 2_000))
  systemd.end(DB, 'activating', 'auto-restart')
  t.ok(await fleet.clock.until(() => said(fleet, DB) === 'activating auto-restart', 1_000))
  await fleet.destroy(DB)
  t.ok(await fleet.clock.until(() => said(fleet, DB) === undefined, 2_000))
  t.strictSame(systemd.alive, ['other.service'])
})

t.test('a destroyed instance keeps its file and its state until it has stopped', async t => {
  const [fleet, machine] = fleetOf(t, 1)
  const { systemd } = machine!
  for (const name of [DB, 'other.service']) await fleet.put(name, textOf(''), 'launched')
  t.ok(await fleet.untilRuns({ [DB]: 1, 'other.service': 1 }))
  systemd.jobMs = MINUTE_MS
  for (const name of [DB, 'other.service']) await fleet.destroy(name)
  await fleet.clock.advance(20_000)
  t.strictSame([...systemd.files.keys()], [DB])
  t.strictSame([said(fleet, DB), said(fleet, 'other.service')], ['deactivating stop-sigterm', undefined])
  t.equal(systemd.calls.filter(call => call === `stop ${DB}`).length, 1)
  await fleet.kill(machine!)
  fleet.start(machine!)
  await fleet.clock.advance(20_000)
  t.equal(said(fleet, DB), 'deactivating stop-sigterm', 'also under the next daemon')
  t.ok(await fleet.clock.until(() => systemd.alive.length === 0, MINUTE_MS))
  t.ok(await fleet.clock.until(() => said(fleet, DB) === undefined, 1_000))
  t.strictSame([...systemd.files.keys()], [])
})

t.test('a slow stop costs few questions to systemd, and a new state one write', async t => {
  const [fleet, machine] = fleetOf(t, 1)
  const { systemd } = machine!
  await fleet.put(DB, textOf(''), 'launched')
  t.ok(await fleet.untilRuns({ [DB]: 1 }))
  // By then the leader keeps the states.
  await fleet.clock.advance(2 * MINUTE_MS)
  const indexOfBeat = async () =>
    (await fleet.pass(fleet.client.keys.get(fleet.keys.jobKey(DB, 'job-state')))).node.modifiedIndex
  const before = await indexOfBeat()
  systemd.end(DB, 'active', 'exited')
  t.ok(await fleet.clock.until(() => said(fleet, DB) === 'active exited', 1_000))
  await fleet.clock.advance(1_000)
  t.equal(await indexOfBeat(), before)

  systemd.jobMs = MINUTE_MS + 1_500
  const asked = t.capture(systemd, 'statuses', systemd.statuses)
  await fleet.destroy(DB)
  t.ok(await fleet.clock.until(() => systemd.alive.length === 0, 2 * MINUTE_MS))
  t.ok(await fleet.clock.until(() => said(fleet, DB) === undefined, 500), 'its end is heard at once')
  const { length } = asked()
  t.ok(length < 40, `${length} questions in a minute`)
})
