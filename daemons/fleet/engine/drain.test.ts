import t from 'tap'
import { decodeMachine, encodeMachine } from '#lib/fleet/registry/codec.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { readRequirements } from '#lib/fleet/unit/requirements.ts'
import { schedule } from './schedule.ts'

const machine = (id, metadata = {}) => ({
  id,
  ip: '',
  metadata,
  version: '',
  capacity: { memoryBytes: 0, cpuMillis: 0 },
  boot: 'one/7',
  api: '',
})
const [A, B, C] = [machine('a', { 'orlop.drained': 'yes', disk: 'ssd' }), machine('b'), machine('c')]

function unit(base, lines = '', target = undefined) {
  const name = `${base}.service`
  return {
    name,
    requirements: readRequirements(name, parseUnit(`[X-Fleet]\n${lines}\n`)),
    desired: 'launched',
    target,
  }
}

function planned(units, machines = [A, B, C], rebalanceMax = 0) {
  const { decisions, problems } = schedule({ units, machines, awaited: new Set(), rebalanceMax })
  const steps = decisions.map(
    ({ type, unit, machine }) => `${type === 'schedule' ? '+' : '-'}${unit} ${machine}`,
  )
  return [...steps, ...problems.values()].join(', ').replaceAll('.service', '')
}

t.test('units leave a drained machine, with those that are tied to them', async t => {
  t.equal(planned([unit('x', 'Rebalance=no', 'a'), unit('y', '', 'b')]), '-x a, +x c')
  t.equal(
    planned([unit('db', '', 'a'), unit('side', 'MachineOf=db.service', 'a')]),
    '-db a, +db b, -side a, +side b',
  )
})

t.test('what has no other machine stays, and so does an instance of an app', async t => {
  for (const lines of ['MachineID=a', 'MachineMetadata=disk=ssd', 'Conflicts=y*'])
    t.equal(planned([unit('x', lines, 'a'), unit('y1', '', 'b'), unit('y2', '', 'c')]), '', lines)
  t.equal(planned([unit('db', '', 'a'), unit('side', 'MachineOf=db.service\nMachineID=a', 'a')]), '')
  t.equal(planned([unit('shop.web.r1@1', '', 'a'), unit('side', 'MachineOf=shop.web.r1@1.service', 'a')]), '')
  t.equal(planned([unit('x', '', 'a')], [A, machine('b', { 'orlop.restarting': 'one' })]), '')
})

t.test('a drained machine gets a unit only if no other can run it, and never a temporary one', async t => {
  const busy = ['1', '2', '3'].flatMap(n => [unit(`b${n}`, '', 'b'), unit(`c${n}`, '', 'c')])
  t.equal(planned([...busy, unit('x')]), '+x b')
  t.equal(planned(busy, [A, B, C], 5), '', 'nor to even out the load')
  t.equal(planned([unit('x', 'MachineMetadata=disk=ssd')]), '+x a')
  t.equal(planned([unit('x', 'Temporary=true')], [A]), 'no machine can run it: 1 machine is drained')
})

t.test('Spread= does not count a temporary unit', async t => {
  const units = lines => [unit('web@1', 'Spread=%p@*'), unit('web@2', '', 'b'), unit('web@3', lines, 'c')]
  t.equal(planned(units('')), '+web@1 b')
  t.equal(planned(units('Temporary=true')), '+web@1 c')
})

t.test('the drain of a restart ends with its boot', async t => {
  const metadataIn = boot =>
    decodeMachine('b', encodeMachine(B, false), new Map([['orlop.restarting', boot]])).metadata
  t.strictSame([metadataIn('one'), metadataIn('zero')], [{ 'orlop.restarting': 'one' }, {}])
})
