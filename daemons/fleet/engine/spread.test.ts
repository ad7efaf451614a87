import t from 'tap'
import type { Machine } from '#lib/fleet/model.ts'
import type { ScheduleUnit } from '#lib/fleet/placing/able.ts'
import { whyBody } from '#lib/fleet/registry/bodies.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { readRequirements } from '#lib/fleet/unit/requirements.ts'
import { schedule } from './schedule.ts'

const SPREAD = 'Spread=%p@*'

function machine(id: string, metadata: Record<string, string> = {}): Machine {
  return { id, ip: '', metadata, version: '', capacity: { memoryBytes: 0, cpuMillis: 0 }, boot: '1', api: '' }
}

function unit(base: string, lines = '', target?: string): ScheduleUnit {
  const name = `${base}.service`
  const requirements = readRequirements(name, parseUnit(`[X-Fleet]\n${lines}\n`))
  return { name, requirements, desired: 'launched', target }
}

const [A, B, C] = [machine('a'), machine('b'), machine('c', { disk: 'ssd' })]
const load = (id: string, count: number, lines = ''): ScheduleUnit[] =>
  Array.from({ length: count }, (_, n) => unit(`${id}${n}`, lines, id))

/** Lists the placings as `web@1 a`. */
function placed(units: ScheduleUnit[], machines: Machine[], rebalanceMax = 0): string[] {
  return schedule({ units, machines, awaited: new Set(), rebalanceMax })
    .decisions.filter(({ type }) => type === 'schedule')
    .map(({ unit: name, machine: id }) => `${name.replace('.service', '')} ${id}`)
}

t.test('the fewest matching units come first, then the load', async t => {
  const webs = (lines: string): ScheduleUnit[] => [1, 2, 3, 4].map(n => unit(`web@${n}`, lines))
  const busy = [...load('a', 9), ...load('b', 8)]
  t.strictSame(placed([...busy, ...webs('')], [A, B, C]), ['web@1 c', 'web@2 c', 'web@3 c', 'web@4 c'])
  t.strictSame(placed([...busy, ...webs(SPREAD)], [A, B, C]), ['web@1 c', 'web@2 b', 'web@3 a', 'web@4 c'])
  t.strictSame(placed(webs(SPREAD), [A]), ['web@1 a', 'web@2 a', 'web@3 a', 'web@4 a'], 'it forbids nothing')
  const picky = unit('web@2', `${SPREAD}\nMachineMetadata=disk=ssd`)
  t.strictSame(placed([unit('web@1', '', 'c'), picky], [A, C]), ['web@2 c'], 'demands come first')
  t.strictSame(placed([unit('web@1', SPREAD, 'a'), unit('web@2', SPREAD, 'a')], [A, B]), [], 'nothing moves')
})

t.test('patterns', async t => {
  const where = (lines: string, ...more: ScheduleUnit[]): string[] =>
    placed([unit('db@1', '', 'a'), ...load('b', 3), unit('web@1', lines), ...more], [A, B])
  for (const pattern of ['db@1.service', 'd*', '*@%i.service', '*b@*', '[c-d]b@?.service', 'x* d\\b*'])
    t.strictSame(where(`Spread=${pattern}`), ['web@1 b'], pattern)
  for (const pattern of ['db', '*@2.service', '[', '']) t.strictSame(where(`Spread=${pattern}`), ['web@1 a'])
  t.strictSame(where('Spread=db* d*\nSpread=b0*'), ['web@1 a'], 'a unit counts once')
  const peer = unit('side', 'MachineOf=web@1.service')
  t.strictSame(where('Spread=db*', peer), ['web@1 b', 'side b'], 'a group follows it')
})

t.test('units that lose their machine spread too', async t => {
  const first = [unit('web@1', SPREAD, 'a'), ...load('b', 5)]
  t.strictSame(placed([...first, unit('web@2', SPREAD, 'gone')], [A, B]), ['web@2 b'])
  const driven = [unit('web@2', SPREAD, 'c'), unit('x', 'Replaces=web@2.service', 'c')]
  t.strictSame(placed([...first, ...driven], [A, B, C]), ['web@2 b'])
})

t.test('evening out keeps the spread', async t => {
  const fixed = load('a', 5, 'Rebalance=no')
  const web = (n: number, id: string): ScheduleUnit => unit(`web@${n}`, SPREAD, id)
  t.strictSame(placed([...fixed, web(1, 'a'), web(2, 'b')], [A, B], 9), [])
  t.strictSame(placed([...fixed, web(1, 'a'), web(2, 'a')], [A, B], 9), ['web@2 b'])
  t.strictSame(placed([...fixed, web(1, 'a'), web(2, 'b'), ...load('c', 2, 'Rebalance=no')], [A, B, C], 9), [
    'web@1 c',
  ])
})

t.test('why', async t => {
  const units = [1, 2].map(n => ({ ...unit(`web@${n}`, SPREAD, 'a'), problem: '' }))
  t.equal(whyBody(units[0]!, units, [A]).reason, 'it is on machine a, beside 1 unit that Spread names')
  const { reason, machines } = whyBody(units[0]!, units, [A, B])
  t.match(reason, /; another machine has fewer now, but Spread moves no unit$/)
  t.strictSame(machines, [
    { id: 'a', problem: '', spread: 1 },
    { id: 'b', problem: '', spread: 0 },
  ])
})

t.test('10,000 units are not each compared with all others', async t => {
  const machines = Array.from({ length: 100 }, (_, n) => machine(`m${n}`))
  const shapes: [lines: string, nameOf: (n: number) => string][] = [
    [SPREAD, n => `web@${n}`],
    [SPREAD, n => `web${n >> 1}@${n % 2}`],
    ['Spread=*@%i.service', n => `web${n % 2}@${n >> 1}`],
  ]
  for (const [lines, nameOf] of shapes) {
    let comparisons = 0
    const units = Array.from({ length: 10_000 }, (_, n) => unit(nameOf(n), lines))
    for (const { requirements } of units)
      requirements.spread = requirements.spread!.map(({ text, matches }) => ({
        text,
        matches: name => ++comparisons > 0 && matches(name),
      }))
    t.equal(placed(units, machines).length, units.length)
    t.ok(comparisons <= 4 * units.length, `${comparisons} comparisons`)
  }
})
