import t from 'tap'
import { seeded } from '#lib/seeded.ts'
import { listMachines, readWanted } from './list.ts'

const random = seeded(3)
const pick = list => list[Math.floor(random() * list.length)]
const machines = Array.from({ length: 500 }, (_, number) => ({
  id: `id-${number}`,
  alias: pick(['', 'core', 'Edge', '<b>', '船']),
  group: pick(['stable', 'beta']),
  version: pick(['1.2.0', '1.10.0', '1.2.0-beta.1', 'none', '']),
  state: pick(['failed', 'waiting', 'current', 'offered']),
  reason: pick([undefined, { code: 'stage', text: 'later' }]),
  failed: [],
  firstSeen: 0,
  lastSeen: Math.floor(random() * 40),
}))
const list = query => listMachines(machines, readWanted(new URLSearchParams(query)))

t.test('pages hold what the whole list has, in its order', t => {
  for (const sort of ['name', 'version', 'state', 'lastSeen'].flatMap(name => [name, `-${name}`])) {
    const whole = list(`sort=${sort}&limit=1000`).machines.map(({ id }) => id)
    t.equal(new Set(whole).size, 500)
    const found = []
    let after = ''
    while (after !== undefined && found.length <= 500) {
      const page = list(`sort=${sort}&limit=7&after=${after}`)
      found.push(...page.machines.map(({ id }) => id))
      after = page.after
    }
    t.strictSame(found, whole, sort)
  }
  t.end()
})

t.test('lists are sorted and filtered', t => {
  const times = list('sort=-lastSeen').machines.map(({ lastSeen }) => lastSeen)
  t.strictSame(times, times.toSorted().reverse())
  t.equal(times.length, 100)
  const states = list('sort=state&limit=1000').machines.map(({ state }) => state)
  t.strictSame([...new Set(states)], ['failed', 'offered', 'waiting', 'current'])
  const versions = list('sort=version&limit=1000').machines.map(({ version }) => version)
  t.strictSame([...new Set(versions)], ['', 'none', '1.2.0-beta.1', '1.2.0', '1.10.0'])
  const some = list('group=beta&state=waiting&reason=stage&search=EDG&limit=1000')
  t.ok(some.total > 0)
  t.equal(some.total, some.machines.length)
  for (const machine of some.machines)
    t.match(machine, { group: 'beta', state: 'waiting', name: 'Edge', reason: { code: 'stage' } })
  t.end()
})
