import { Resolver } from 'node:dns/promises'
import t from 'tap'
import { blockOf, instance, member } from '../../../test/lib/mesh-names.ts'
import { Random } from '../../../test/lib/random.ts'
import { addressOf, spanOf } from '../core/address.ts'
import { answerQuery } from './answer.ts'
import { Directory } from './directory.ts'
import { serveNames } from './host/server.ts'
import { instancesOf, Machines } from './machines.ts'

const [A, SRV] = [1, 33]
const inBlock = (block, n) => addressOf(spanOf(blockOf(block)).first + n)

function directoryOf([self, ...peers], log = () => {}) {
  const directory = new Directory()
  directory.update(new Machines(log).of({ self, peers }))
  return directory
}

/** Machine `n` with so many instances of `web`. */
function crowded(n, count) {
  const instances = Array.from({ length: count }, (_, at) => instance('web', inBlock(n, at), { port: 80 }))
  return member(n, { report: { instances } })
}

function query(name, type, edns) {
  const labels = (Array.isArray(name) ? name : name.split('.')).flatMap(one => [
    one.length,
    ...Buffer.from(one),
  ])
  const options = edns === undefined ? [] : [0, 0, 41, edns >> 8, edns & 255, 0, 0, 0, 0, 0, 0]
  return Buffer.from([
    7,
    9,
    1,
    0,
    0,
    1,
    0,
    0,
    0,
    0,
    0,
    edns === undefined ? 0 : 1,
    ...labels,
    0,
    0,
    type,
    0,
    1,
    ...options,
  ])
}

t.test('a real client', async t => {
  const states = ['starting', 'unhealthy', 'drained']
  const first = [
    instance('web.shop', '10.184.8.2', { port: 8080 }),
    ...states.map((state, n) =>
      instance(state, `10.184.8.${n + 3}`, { names: [state, 'web.shop'], state, port: 1 }),
    ),
    instance('node', '172.17.8.101', { port: 81 }),
    instance('node', '172.17.8.101', { port: 82 }),
  ]
  const logged = []
  const machines = [
    member(1, { report: { instances: first, units: ['web@1.service', 'web@2.service'] } }),
    member(2, {
      state: 'doubted',
      report: { instances: [instance('web.shop', '10.184.16.2')], units: ['web.service'] },
    }),
    member(3, {
      state: 'down',
      report: { instances: [instance('web.shop', '10.184.24.2')], units: ['web@3.service'] },
    }),
    member(4, { block: null, report: { instances: [instance('web.shop', '10.184.8.7')] } }),
    member(5, { report: { instances: 'many' } }),
    member(6, { state: 'guest' }),
  ]
  const server = await serveNames(
    directoryOf(machines, line => logged.push(line)),
    0,
  )
  t.teardown(() => server.close())
  const { port } = server.address()
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${port}`])
  const ask = (name, type = 'A') =>
    resolver.resolve(`${name}.cluster.internal`, type).then(
      list => list.sort(),
      ({ code }) => code,
    )
  for (const [name, wanted] of Object.entries({
    'WEB.shop': ['10.184.16.2', '10.184.8.2'],
    node: ['172.17.8.101'],
    starting: ['10.184.8.3'],
    unhealthy: ['10.184.8.4'],
    drained: 'ENODATA',
    'web.unit': ['172.17.8.101', '172.17.8.102'],
    '2.web.unit': ['172.17.8.101'],
    '3.web.unit': 'ENODATA',
    'core-2.machine': ['172.17.8.102'],
    'core-3.machine': 'ENODATA',
    'core-5.machine': ['172.17.8.105'],
    'core-6.machine': 'ENOTFOUND',
    '10-184-8-2': ['10.184.8.2'],
    '8-8-8-8': 'ENOTFOUND',
    web: 'ENOTFOUND',
  }))
    t.strictSame(await ask(name), wanted, name)
  t.match(await ask('web.shop', 'SRV'), {
    length: 1,
    0: { name: '10-184-8-2.cluster.internal', port: 8080, priority: 0, weight: 1 },
  })
  t.strictSame((await ask('node', 'SRV')).map(({ port }) => port).sort(), [81, 82])
  t.equal(await ask('web.shop', 'AAAA'), 'ENODATA')
  t.match(await resolver.resolve4('node.cluster.internal', { ttl: true }), [{ ttl: 1 }])
  t.strictSame((await resolver.resolve4('node')).sort(), (await ask('node')).sort(), 'a name without a dot')
  await t.rejects(resolver.resolve4('unknown'), { code: 'ENOTFOUND' })
  await t.rejects(resolver.resolveSoa('org'), { code: 'EREFUSED' })
  for (const name of ['example.org', 'xcluster.internal'])
    await t.rejects(resolver.resolve4(name), { code: 'EREFUSED' })
  t.strictSame(logged, [
    'ignored the containers and units of core-5: invalid instances: must be a list of at most 2048',
  ])
  t.equal(server.address().address, '127.0.0.1')
  await t.rejects(serveNames(new Directory(), port), {
    message: `cannot listen on 127.0.0.1:${port}/udp (EADDRINUSE)`,
  })
})

t.test('the bytes of an answer', async t => {
  const directory = directoryOf([crowded(1, 1)])
  const asked = query('wEb.cluster.internal', A)
  const answer = bytes => answerQuery(bytes, directory, () => 0)?.toString('hex')
  const changed = (bytes, at, value) => Buffer.from(bytes).fill(value, at, at + 1)
  t.equal(
    answer(asked),
    `070985000001000100000000${asked.toString('hex', 12)}c00c000100010000000100040ab80800`,
  )
  t.equal(answer(asked.subarray(0, 11)), undefined)
  t.equal(answer(changed(asked, 2, 0x81)), undefined, 'an answer')
  t.equal(answer(changed(asked, 2, 0x28)), '0709a8040000000000000000', 'an update')
  const long = query(Array(4).fill('x'.repeat(63)), A)
  for (const bad of [
    changed(asked, 5, 2),
    changed(asked, 12, 0xc0),
    asked.subarray(0, -1),
    Buffer.concat([asked, Buffer.of(0)]),
    long,
  ])
    t.equal(answer(bad), '070981010000000000000000')
  t.match(answer(query(['web.cluster', 'internal'], A)), /^07098105/, 'a dot within a label')
  t.match(answer(query(['web.cluster', 'cluster', 'internal'], A)), /^07098503/)
  t.match(answer(query(['x', 'web.cluster', 'internal'], A)), /^07098105/)
  t.match(answer(query('cluster.internal', A)), /^0709850000010000/)
  const later = query('web.cluster.internal', A, 1232)
  t.match(
    answer(changed(later, later.length - 5, 1)),
    /^0709810000010000.*00002904d0010000000000$/,
    'BADVERS',
  )
})

t.test('an answer has as many as fit, each as often, at a cost that does not grow', async t => {
  const random = new Random(1)
  for (const count of [300, 6_000]) {
    const directory = directoryOf(Array.from({ length: 100 }, (_, n) => crowded(n + 1, count / 100)))
    const shapes = [[A], [A, 100], [A, 4096], [SRV, 1232]].map(([type, edns]) => {
      let draws = 0
      const answer = answerQuery(
        query('web.cluster.internal', type, edns),
        directory,
        () => ++draws && random.next(),
      )
      const records = answer.readUInt16BE(6)
      t.equal(draws, records + 1)
      t.equal(answer[2] & 2, 0, 'not truncated')
      return type === A ? [records, answer.length] : answer.length > 1232 - 52 && answer.length <= 1232
    })
    t.strictSame(shapes, [[29, 502], [28, 497], [73, 1217], true])
  }
  const directory = directoryOf([crowded(1, 40)])
  const firsts = Array(40).fill(0)
  for (let round = 0; round < 2_000; round++)
    firsts[answerQuery(query('web.cluster.internal', A), directory, random.next)[53]]++
  t.ok(
    firsts.every(count => count > 25 && count < 80),
    firsts.join(),
  )
})

t.test('after any changes, the directory gives exactly the healthy instances', async t => {
  const random = new Random(2)
  const names = ['a', 'b', 'c']
  const make = n => {
    const instances = Array.from({ length: random.below(4) }, (_, at) =>
      instance(random.pick(names), inBlock(n, at), { state: random.pick(['healthy', 'healthy', 'drained']) }),
    )
    return member(n, { report: { instances } })
  }
  const [directory, reader, peers] = [new Directory(), new Machines(t.fail), new Map()]
  const [seen, wanted] = [[], []]
  for (let round = 0; round < 500; round++) {
    const n = 2 + random.below(4)
    const changes = [make(n), { state: 'down' }, { state: 'up' }, { block: null }]
    if (random.below(5) === 0) peers.delete(n)
    else peers.set(n, { ...(peers.get(n) ?? make(n)), ...random.pick(changes) })
    const machines = reader.of({ self: member(1), peers: [...peers.values()] })
    directory.update(machines)
    for (const name of names) {
      const known = machines.flatMap(instancesOf).filter(({ names }) => names.includes(name))
      const healthy = known.filter(({ state }) => state === 'healthy').map(({ address }) => address)
      wanted.push(known.length === 0 ? undefined : healthy.sort().join())
      seen.push(
        directory
          .find(name)
          ?.addresses.map(({ address }) => address)
          .sort()
          .join(),
      )
    }
  }
  t.strictSame(seen, wanted)
})

t.test('damaged questions get a bounded answer or none', async t => {
  const random = new Random(3)
  const directory = directoryOf([crowded(1, 100)])
  const codes = new Set()
  for (let round = 0; round < 5_000; round++) {
    const whole = query('web.cluster.internal', random.pick([A, SRV]), random.below(2) ? 1400 : undefined)
    for (let count = random.below(3); count >= 0; count--)
      whole[random.below(whole.length)] = random.pick([0, 1, 63, 0xc0, random.below(256)])
    const asked = random.below(4) === 0 ? whole.subarray(0, random.below(whole.length)) : whole
    const answer = answerQuery(asked, directory, random.next)
    codes.add(answer && answer[3] & 15)
    if (answer === undefined) continue
    const isSound =
      answer.length <= (asked[11] === 1 ? 1232 : 512) && answer.readUInt16BE(0) === asked.readUInt16BE(0)
    if (!isSound || answerQuery(answer, directory, random.next) !== undefined) t.fail(asked.toString('hex'))
  }
  t.strictSame([...codes].sort(), [0, 1, 3, 4, 5, undefined])
})
