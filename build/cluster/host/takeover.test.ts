// A server is erased only when the one before it has started from its disk.

import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { drives, image, unmounted } from '../../../test/lib/servers/rented.ts'
import { erasing, failing, Rig } from '../../../test/lib/servers/rig.ts'
import { erased, members } from '../../../test/lib/servers/world.ts'

const fresh = await Rig.open(t, 3)
const CREATE = `create ${erasing(1, 2, 3)}`
const states = ({ world }) => [1, 2, 3].map(number => world.at(number).state)
const turns = steps =>
  steps.flatMap(step => /^core-0(\d): (install|restart|return)ing/.exec(step)?.slice(1).join(' ') ?? [])

/** `hanging` lets a server's firmware find nothing to start. */
function hanging(rig, number, more = () => undefined) {
  return {
    before(step) {
      if (step !== `core-0${number}: restarting`) return more(step)
      rig.world.at(number).isDead = true
      return ''
    },
  }
}

t.test('the servers are erased and restarted in turn', async t => {
  const { steps } = await fresh.copy().must(CREATE)
  t.equal(turns(steps).join(), '1 install,1 restart,2 install,2 restart,3 install,3 restart')
})

t.test('if the first does not start from its disk, the others go back to their old systems', async t => {
  const rig = fresh.copy()
  const { error, steps } = await rig.type(`${CREATE} --boot-wait 3`, hanging(rig, 1))
  t.match(
    error,
    /^core-01 has not come up from its disk .*core-02, core-03 were not erased, and restart into their old systems;/,
  )
  t.strictSame(
    [erased(rig.world), states(rig).slice(1)],
    [
      ['/dev/sda', '', ''],
      ['old', 'old'],
    ],
  )
  t.ok(steps.length - steps.indexOf('core-01: restarting') < 10, 'after the time of --boot-wait')
  const without = rig.copy()
  await without.must(`create ${erasing(2, 3)}`)
  t.strictSame(members(without.world), ['2'], 'the others can go on without it')
  const reinstalled = rig.copy()
  Object.assign(reinstalled.world.at(1), { isDead: false, onDisk: undefined }).restart('old')
  await reinstalled.must(CREATE)
  Object.assign(rig.world.at(1), { isDead: false }).restart('disk', rig.world.at(1).onDisk)
  await rig.must(CREATE)
  t.strictSame([erased(rig.world), members(rig.world)], [Array(3).fill('/dev/sda'), ['1', '2', '3']])
})

t.test('if the second does not, the third is spared, also without an answer', async t => {
  const rig = fresh.copy()
  const { error } = await rig.type(CREATE, hanging(rig, 2, failing(/returning/).before))
  t.match(
    error,
    /^core-02 has not .*core-03 was not erased, and restarts into its old system within 15 minutes/,
  )
  t.strictSame(erased(rig.world), ['/dev/sda', '/dev/sda', ''])
})

t.test('a server whose old system is gone comes first, and is never sent back', async t => {
  const rig = fresh.copy()
  await rig.type(CREATE, failing(/calling/))
  for (const number of [2, 3]) rig.world.at(number).reports = { erasing: 'sda' }
  const { steps } = await rig.type(CREATE, failing(/core-02: installing/, new UserError('I/O error')))
  t.equal(turns(steps).join(), '2 install,1 return')
})

t.test('the way back is put off for those that wait, and no longer for one that is erased', async t => {
  const timers = t.capture(globalThis, 'setInterval', () => undefined)
  const before = step => void (step === 'core-02: restarting' && timers()[0].args[0]())
  const { steps } = await fresh.copy().must(CREATE, { before })
  t.strictSame(
    steps.filter(step => step.includes('postponing')),
    ['core-03: postponing the return to the old system'],
  )
})

t.test('the wait for Orlop ends when the old system is back', async t => {
  const rig = fresh.copy()
  const before = step => {
    if (step !== 'core-01: starting Orlop') return undefined
    rig.world.at(1).restart('old')
    return ''
  }
  const { error, steps } = await rig.type(`create ${erasing(1)} --way-back 200`, { before })
  t.match(error, /core-01 has not come up from memory \(it has restarted into Debian.*no disk was erased/)
  t.ok(steps.length - steps.indexOf('core-01: starting Orlop') < 6)
})

t.test("in a rescue system on a disk, only the server's own disk is erased", async t => {
  const rig = fresh.copy()
  rig.world.at(1).reports = drives(image('sda', 20), unmounted(image('sdb', 80)))
  const { error } = await rig.type(`create ${erasing(1)} --disk core-01=sdb`, hanging(rig, 1))
  t.match(error, /has not come up from its disk.*end the rescue mode/)
  t.strictSame(erased(rig.world), ['/dev/sdb', '', ''])
})
