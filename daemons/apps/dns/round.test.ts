import t from 'tap'
import { Random } from '../../../test/lib/random.ts'
import { withTaken } from './change.ts'
import { copyOf } from './claim.ts'
import { addressesOf, afterCheck, answers, verdictsOf } from './health.ts'
import { decodeState, encode, NO_STATE } from './records.ts'
import { decide, wantedOf } from './round.ts'
import { awaitedInDns } from './withdrawal.ts'

const MINUTE_MS = 60_000
const ZONE = { id: '1', name: 'example.com', nameServers: [] }
const SHOP = 'shop.example.com'
const [A, B, C, FOREIGN] = ['203.0.113.1', '203.0.113.2', '203.0.113.3', '198.51.100.7']
const a = (value, more = {}) => ({ name: SHOP, type: 'A', value, ttl: 60, ...more })

/** A zone in memory. `settle` makes all changes, and returns them as words. */
function world(records = [], wanted = [SHOP]) {
  const self = {
    ...{ records, wanted, named: [], state: NO_STATE, now: 0, seesAllRoutes: true, zones: [ZONE] },
    verdicts: { [A]: 'up', [B]: 'up', [C]: 'up' },
    decide() {
      const copies = new Map([[ZONE.name, copyOf(ZONE, self.records)]])
      const verdicts = new Map(Object.entries(self.verdicts))
      const decided = decide(self.state, {
        ...self,
        wanted: new Set(self.wanted),
        copies,
        verdicts,
        minuteMs: MINUTE_MS,
      })
      self.state = decodeState(encode(decided.state))
      return decided.changes
    },
    settle(verdicts = {}) {
      Object.assign(self.verdicts, verdicts)
      const words = []
      for (let changes = self.decide(); changes.length > 0; changes = self.decide())
        for (const { add, remove, shorten } of changes.map(({ steps }) => steps)) {
          self.records = [...self.records.filter(one => !remove.includes(one)), ...add]
          for (const record of shorten) record.ttl = 60
          words.push(
            ...add.map(one => `+${one.value}`),
            ...remove.map(one => `-${one.value}`),
            ...shorten.map(() => 'ttl'),
          )
        }
      return words.join(' ')
    },
    entry: (name = SHOP) => self.state.names[name],
  }
  return self
}

t.test('a name follows the machines', async t => {
  const zone = world([a(A, { ttl: 3600 })])
  t.equal(zone.settle(), `+${B} +${C} ttl`)
  t.equal(zone.settle({ [B]: 'unsure' }), '')
  t.equal(zone.settle({ [B]: 'down' }), `-${B}`)
  t.equal(zone.settle({ [B]: 'rising' }), '', 'it returns only after a good minute')
  t.equal(
    zone.settle({ [A]: 'down', [C]: 'down' }),
    `+${B} -${A} -${C}`,
    'unless the name has nothing better',
  )
  t.equal(zone.settle({ [B]: 'down' }), '', 'the last address stays')
  t.equal(zone.settle({ [A]: 'up' }), `+${A} -${B}`)
  delete zone.verdicts[A]
  t.equal(zone.settle({ [C]: 'up' }), `+${C} -${A}`, 'a removed machine is still known by its record')
})

t.test('nothing changes while no proxy answers', async t => {
  const zone = world([a(A), a(B), a(C)])
  t.equal(zone.settle({ [A]: 'down', [B]: 'down', [C]: 'unsure' }), '')
  t.equal(zone.settle({ [C]: 'down' }), '')
  zone.verdicts = {}
  t.equal(zone.settle(), '')
})

t.test('a name that leads elsewhere stays, and its note says why', async t => {
  const at = (name, type, value) => ({ name, type, value, ttl: 300 })
  const cases = [
    [
      [a(A), a(FOREIGN)],
      'foreign',
      `it has the foreign address ${FOREIGN}. To send its visitors here: fleetctl dns --take ${SHOP}`,
    ],
    [[at(SHOP, 'CNAME', 'cdn.example.net')], 'foreign', 'it is a CNAME of cdn.example.net. If that'],
    [
      [at('*.example.com', 'A', FOREIGN)],
      'foreign',
      `*.example.com answers for it, and has the foreign address ${FOREIGN}`,
    ],
    [
      [at('*.example.com', 'CNAME', 'old.example.net')],
      'foreign',
      '*.example.com answers for it, and is a CNAME',
    ],
    [[at(SHOP, 'NS', 'ns.example.net')], 'outside', `other name servers have ${SHOP}`],
    [[at(SHOP, 'CNAME', 'example.org')], 'alias', 'it is a CNAME of example.org'],
  ]
  for (const [records, kind, note] of cases) {
    const zone = world(records, [SHOP, 'example.org'])
    t.strictSame([zone.settle({ [A]: 'down' }), zone.entry().kind], ['', kind], note)
    t.match(zone.entry().notes[0], note)
  }
  for (const records of [
    [at('*.example.com', 'A', A)],
    [at('*.example.com', 'A', FOREIGN), at(SHOP, 'MX', '1 mx')],
  ])
    t.equal(world(records).settle(), `+${A} +${B} +${C}`, 'no foreign wildcard answers for it')
  const six = world([at(SHOP, 'AAAA', '2001:db8::1')])
  t.equal(six.settle(), `+${A} +${B} +${C}`)
  t.match(six.entry().notes[0], 'its AAAA 2001:db8::1 does not follow')
})

t.test('--take removes just the addresses that it has named, and only once', async t => {
  const zone = world([a(FOREIGN), a('198.51.100.8')])
  zone.state = withTaken(zone.state, { [SHOP]: [FOREIGN] })
  t.equal(zone.settle(), `+${A} +${B} +${C} -${FOREIGN}`)
  zone.records.push(a(FOREIGN))
  t.equal(zone.settle(), '')
})

t.test('a record hides the names around it from a wildcard', async t => {
  const zone = world([a(FOREIGN, { name: '*.example.com', isProxied: true })], [`v2.${SHOP}`])
  zone.settle()
  t.match(
    zone.entry(`v2.${SHOP}`).notes[0],
    `BUT *.example.com then no longer answers for ${SHOP} and the names below it`,
  )
  zone.state = withTaken(zone.state, { [`v2.${SHOP}`]: [] })
  zone.settle()
  t.strictSame(
    zone.records.map(({ isProxied }) => isProxied),
    [true, true, true, true],
    'and keeps its proxy',
  )
  const names = ['*.example.com', 'a.b.eu.example.com', '*.shop.example.com', 'a.b.example.org']
  t.strictSame([...wantedOf([], names)], [...names, 'eu.example.com', SHOP], 'those of our own get records')
})

t.test('an edit by hand', async t => {
  const zone = world([a(A, { isProxied: true, ttl: 300 })])
  zone.settle()
  zone.records = []
  t.equal(zone.settle(), `+${A} +${B} +${C}`)
  t.strictSame(
    zone.records.map(({ isProxied }) => isProxied),
    [true, true, true],
  )
  zone.records.push(a(FOREIGN))
  t.equal(zone.settle({ [A]: 'down' }), `-${A}`, 'a foreign address beside ours stays')
  zone.records = [a(FOREIGN)]
  t.strictSame([zone.settle(), zone.entry().kind], ['', 'foreign'], 'who replaces them all has the name')
})

t.test('a name is deleted an hour after its route, and not because the apps cannot be seen', async t => {
  const zone = world([a(A), a(B), a(C)])
  const after = minutes => {
    zone.now += minutes * MINUTE_MS
    return zone.settle()
  }
  zone.settle()
  zone.records.push(a(FOREIGN))
  Object.assign(zone, { wanted: [], seesAllRoutes: false })
  t.equal(after(0) + after(600), '')
  zone.seesAllRoutes = true
  t.equal(after(0) + after(59), '')
  zone.wanted = [SHOP]
  after(0)
  zone.wanted = []
  t.equal(after(0) + after(59), '', 'a route that came back has begun the hour anew')
  t.strictSame([after(1), zone.state.names, zone.records], [`-${A} -${B} -${C}`, {}, [a(FOREIGN)]])
})

t.test('the end of a route does not finish a --take, and a hidden zone makes no name foreign', async t => {
  const zone = world([a(FOREIGN)])
  zone.state = withTaken(zone.state, { [SHOP]: [FOREIGN] })
  zone.settle({ [A]: 'down', [B]: 'down', [C]: 'down' })
  zone.zones = []
  zone.settle()
  t.strictSame(zone.entry().taken, [FOREIGN])
  Object.assign(zone, { zones: [ZONE], wanted: [] })
  zone.settle()
  zone.now += 61 * MINUTE_MS
  t.strictSame([zone.settle(), zone.state.names], ['', {}])
})

t.test(
  'whatever happens, and wherever a holder dies, no foreign record goes and no name is emptied',
  async t => {
    let removals = 0
    const violations = []
    for (let seed = 1; seed <= 300; seed++) {
      const [random, zone] = [new Random(seed), world()]
      for (let step = 0; step < 60; step++) {
        const address = random.pick([A, B, C])
        zone.verdicts[address] = random.pick(['up', 'up', 'rising', 'unsure', 'down', 'down'])
        if (random.chance(0.05)) delete zone.verdicts[address]
        if (random.chance(0.05)) zone.records = zone.records.filter(() => random.chance(0.5))
        if (random.chance(0.03)) zone.records.push(a(FOREIGN))
        for (const { steps } of zone.decide()) {
          const added = steps.add.filter(() => random.chance(0.7))
          zone.records.push(...added)
          for (const record of steps.needsAdded && added.length === 0
            ? []
            : steps.remove.filter(() => random.chance(0.7))) {
            zone.records = zone.records.filter(one => one !== record)
            removals++
            if (record.value === FOREIGN || !zone.records.some(({ value }) => answers(zone.verdicts[value])))
              violations.push(`seed ${seed}, step ${step}`)
          }
        }
        const orphan = zone.records.find(
          ({ value }) => value !== FOREIGN && !zone.entry().addresses.includes(value),
        )
        if (orphan !== undefined) violations.push(`seed ${seed}, step ${step}: nobody owns ${orphan.value}`)
      }
    }
    t.strictSame(violations, [])
    t.ok(removals > 1000, `${removals} removals`)
  },
)

t.test('a thousand names in a zone of ten thousand records get eight of a hundred addresses', async t => {
  const names = Array.from({ length: 1100 }, (_, at) => `n${at}.example.com`)
  const others = Array.from({ length: 10_000 }, (_, at) => a(FOREIGN, { name: `other${at}.example.com` }))
  const zone = world(others, names)
  zone.verdicts = Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`203.0.113.${at + 100}`, 'up']))
  t.strictSame([...new Set(zone.decide().map(({ steps }) => steps.add.length))], [8])
  t.equal(Object.keys(zone.state.names).length, 1000)
  t.ok(encode(zone.state).length < 500_000)
})

t.test('an address leaves after three failures or a drain, and returns after a good minute', async t => {
  const machine = { id: 'm', ip: A, metadata: {} }
  const view = { machines: new Map([['m', machine]]) }
  let [checks, now] = [undefined, 0]
  const check = isGood => {
    now += 10_000
    checks = afterCheck(checks, isGood === '+', now)
    return verdictsOf(new Map([['m', A]]), view, new Map([['m', checks]]), { now, minuteMs: MINUTE_MS }).get(
      A,
    )[0]
  }
  t.equal([...'--+---+++++++-+'].map(check).join(''), 'uuruudrrrrrruur')
  machine.metadata['orlop.restarting'] = 'boot'
  t.equal(check('+'), 'd')
})

t.test('a flag overrules the folder, and that fleet; a private address yields to public ones', async t => {
  const viewOf = (...ips) => ({ machines: new Map(ips.map((ip, id) => [`${id}`, { id: `${id}`, ip }])) })
  const given = (addresses, view) =>
    Object.fromEntries(addressesOf({ folder: {}, flags: {}, ...addresses }, view))
  t.strictSame(given({ folder: { 1: B, 2: B }, flags: { 2: C } }, viewOf(A, A, A, '10.0.0.4')), {
    0: A,
    1: B,
    2: C,
  })
  t.strictSame(given({ folder: { 0: A, 1: '172.31.0.2' } }, viewOf()), { 0: A })
  t.strictSame(given({ flags: { 0: '10.0.0.1' } }, viewOf('10.0.0.1', '10.0.0.2')), { 0: '10.0.0.1' })
})

t.test('a drain waits until two minutes after the address has left, and five in all', async t => {
  const zone = world([a(A), a(B)])
  const awaited = (more = {}) =>
    `${awaitedInDns(zone.state, { address: A, others: [B], waitedMs: 0, now: zone.now, minuteMs: MINUTE_MS, ...more })}`
  zone.settle()
  t.equal(awaited(), `${A} to leave DNS`)
  t.strictSame([{ others: [] }, { address: undefined }, { waitedMs: 5 * MINUTE_MS }].map(awaited), [
    '',
    '',
    '',
  ])
  zone.verdicts[A] = 'down'
  zone.decide()
  t.equal(awaited(), `${A} to leave DNS`, 'the decision is not yet the removal')
  zone.settle()
  zone.now += 2 * MINUTE_MS - 1
  t.equal(zone.settle() + awaited(), `clients to forget ${A}`)
  zone.now++
  t.equal(awaited(), '')
})
