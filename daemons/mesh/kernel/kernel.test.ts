import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { expectedText } from '../../../test/lib/expected.ts'
import { MockKernel } from '../../../test/lib/mesh-kernel.ts'
import { factsOf, NO_CONTAINERS, peerAt } from '../../../test/lib/mesh-views.ts'
import { Random } from '../../../test/lib/random.ts'
import { DEFAULTS } from '../core/settings.ts'
import { guardTable } from './firewall.ts'
import { Kernel, loadTable } from './host/kernel.ts'
import { ownKey } from './host/key.ts'
import { plan, planFlannel } from './plan.ts'

const folder = await mkdtemp(join(tmpdir(), 'orlop-mesh-'))
t.teardown(() => rm(folder, { recursive: true }))
const keyFile = join(folder, 'key')
await writeFile(keyFile, randomBytes(32).toString('base64'))

const TWO = peerAt(2, { addresses: ['192.0.2.2', '198.51.100.2'], block: '10.184.16.0/21' })
const GUEST = peerAt(9, { addresses: ['10.183.0.1'], state: 'guest', endpoint: null })

async function applied(wanted) {
  const mock = new MockKernel()
  const kernel = new Kernel({ keyFile, tool: mock.tool })
  await kernel.apply(wanted)
  const first = mock.changes.splice(0)
  return { mock, kernel, first }
}

function randomPlan(random: Random) {
  const chance = () => random.below(2) === 0
  const blocks = random.below(5)
  const peers = random.sample([2, 3, 4, 5, 6], random.below(6)).map(number =>
    peerAt(number, {
      block: chance() ? null : `10.184.${8 * (1 + ((number + blocks) % 5))}.0/21`,
      endpoint: `192.0.2.${number}:${random.pick([2382, 5000])}`,
      routed: chance(),
    }),
  )
  if (random.below(8) === 0) return plan(factsOf([GUEST], { self: peerAt(7), mtu: 1380 }))
  const settings = { ...DEFAULTS, plain: [...DEFAULTS.plain, ...random.sample([69, 8080], random.below(3))] }
  const containers = {
    ...NO_CONTAINERS,
    trusted: random.sample(['10.184.8.2', '10.184.8.3'], random.below(3)),
  }
  return plan(factsOf(peers, { settings, containers, closed: chance() }))
}

t.test('the first apply guards, then links, then routes', async t => {
  const { first } = await applied(plan(factsOf([TWO, GUEST])))
  t.match(first[0], /^nft -f -\nadd table inet mesh\n/)
  t.strictSame(
    first
      .slice(1)
      .flatMap(command => command.split('\n'))
      .filter(line => !line.includes('pref 2381')),
    [
      'ip -batch -',
      'link add mesh0 type wireguard',
      'address add 192.0.2.1/32 dev mesh0',
      'address add 169.254.53.53/32 dev mesh0 scope link',
      'link set mesh0 mtu 1420 up',
      `wg set mesh0 listen-port 2382 private-key ${keyFile} peer ${TWO.key} allowed-ips 10.184.16.0/21,192.0.2.2/32,198.51.100.2/32` +
        ` endpoint 192.0.2.2:2382 persistent-keepalive 25 peer ${GUEST.key} allowed-ips 10.183.0.1/32`,
      'ip -batch -',
      'route replace 192.0.2.2/32 dev mesh0 table 2382 src 192.0.2.1 scope global',
      'route replace 198.51.100.2/32 dev mesh0 table 2382 src 192.0.2.1 scope global',
      'route replace 10.184.16.0/21 dev mesh0 table 2383 src 192.0.2.1 scope global',
      'route replace 10.183.0.1/32 dev mesh0 table 2383 src 192.0.2.1 scope global',
      'rule add pref 2383 nop protocol kernel',
      'rule add pref 2382 lookup 2382 protocol kernel',
      'rule add pref 2380 lookup 2383 protocol kernel',
      'rule add pref 2380 fwmark 0/0x10 ipproto 6 dport 22 lookup 2381 protocol kernel',
    ],
  )
})

t.test('an open machine has a peer for the handshake, but no route to its address before', async t => {
  const { held } = (await applied(plan(factsOf([peerAt(2, { routed: false })], { closed: false })))).mock
  t.strictSame([Object.keys(held.peers), held.routes, held.chains.shut], [[TWO.key], {}, []])
})

t.test('an own address that no card has is translated', async t => {
  const self = peerAt(1, { addresses: ['192.0.2.1', '198.51.100.1'] })
  t.strictSame(plan(factsOf([], { self })).table.sets.public.elements, ['198.51.100.1 : 192.0.2.1'])
  t.strictSame(plan(factsOf([], { self, local: self.addresses })).table.sets.public.elements, [])
})

t.test('flannel without a secret routes blocks, and guards nothing', async t => {
  const peers = [{ key: TWO.key, block: '10.1.16.0/24', endpoint: '192.0.2.2:8285' }]
  const containers = { ...NO_CONTAINERS, masquerade: '10.1.0.0/16' }
  const { held } = (
    await applied(planFlannel({ port: 8285, mtu: 1420, block: '10.1.15.0/24', peers, containers }))
  ).mock
  t.strictSame([held.routes, held.rules], [{ '10.1.16.0/24 2383': '10.1.15.0' }, ['pref 2380 lookup 2383']])
  t.strictSame(Object.keys(held.chains), ['net_in', 'net_forward', 'net_out', 'net_source'])
  t.equal(held.chains.net_source.at(-1), 'ip saddr @block ip daddr != 10.1.0.0/16 masquerade')
})

t.test('a start leaves alone what is right, and the endpoint of a peer that has moved', async t => {
  const wanted = plan(factsOf([TWO, GUEST]))
  const { mock } = await applied(wanted)
  mock.held.peers[TWO.key].endpoint = '203.0.113.7:40000'
  mock.held.sets.strangers = ['192.0.2.50']
  const before = structuredClone(mock.held)
  const kernel = new Kernel({ keyFile, tool: mock.tool })
  await kernel.apply(wanted)
  t.strictSame(
    mock.changes.map(command => command.split('\n')[0]),
    ['nft -f -'],
    'a new release may have other rules',
  )
  t.strictSame(mock.held, before)
  t.equal(await kernel.mend(), false)
})

t.test('the guard, run again, takes nothing from containers', async t => {
  const facts = factsOf([TWO], {
    containers: { ...NO_CONTAINERS, trusted: ['10.184.8.2'], bridges: ['shop'] },
  })
  const { mock } = await applied(plan(facts))
  const before = structuredClone(mock.held)
  await loadTable(guardTable(DEFAULTS, facts.view), mock.tool)
  t.strictSame(mock.held, before)
})

t.test('a change touches only what differs, and a reset forgets the handshake', async t => {
  const { mock, kernel } = await applied(plan(factsOf([TWO])))
  const wanted = plan(factsOf([TWO], { containers: { ...NO_CONTAINERS, trusted: ['10.184.8.2'] } }))
  await kernel.apply(wanted)
  t.strictSame(
    mock.changes
      .splice(0)
      .join('\n')
      .match(/^flush.*/gm),
    ['flush set inet mesh trusted'],
  )
  await kernel.apply(wanted)
  t.strictSame(mock.changes, [])
  const before = structuredClone(mock.held)
  mock.held.peers[TWO.key].handshake = 1_800_000_000
  await kernel.apply(wanted, [TWO.key])
  t.strictSame(mock.held, before)
})

t.test('after any plans, failures and damage, the kernel is as if it had got only the last plan', async t => {
  const damages = [
    held => Object.assign(held, { link: null, peers: {}, routes: {} }),
    held => Object.assign(held, { sets: {}, chains: {} }),
    held => Object.assign(held, { routes: {}, link: { ...held.link, isUp: false } }),
    held =>
      Object.assign(held, {
        peers: { [peerAt(66).key]: { allowed: ['0.0.0.0/0'], endpoint: '', keepalive: '0', handshake: 0 } },
      }),
    held => Object.assign(held.link, { privateKey: 'another', port: 1 }),
    held => held.chains.input.pop(),
    held => held.rules.pop(),
  ]
  for (let seed = 0; seed < 12; seed++) {
    const random = new Random(seed)
    const mock = new MockKernel()
    let untilFailure = -1
    const failure = { status: 1, stdout: Buffer.alloc(0), stderr: 'Cannot allocate memory' }
    const isChange = args => !args.includes('-j') && !args.includes('dump')
    const tool = async (program, args, input) =>
      isChange(args) && untilFailure-- === 0 ? failure : mock.tool(program, args, input)
    const kernel = new Kernel({ keyFile, tool })
    const [found, expected] = [[], []]
    for (let round = 0; round < 10; round++) {
      const wanted = randomPlan(random)
      untilFailure = random.below(12)
      await kernel
        .apply(randomPlan(random))
        .catch(error => error.message.endsWith(failure.stderr) || Promise.reject(error))
      untilFailure = -1
      await kernel.apply(wanted)
      if (random.below(2) === 0) {
        random.pick(damages)(mock.held)
        await kernel.mend()
      }
      found.push(structuredClone(mock.held))
      expected.push((await applied(wanted)).mock.held)
    }
    t.ok(isDeepStrictEqual(found, expected), `seed ${seed}`)
  }
})

t.test('100 machines take as many programs as 2', async t => {
  const peers = Array.from({ length: 99 }, (_, at) => peerAt(at + 2, { block: `10.185.${at}.0/24` }))
  t.equal((await applied(plan(factsOf(peers)))).first.length, 4)
})

t.test('the first apply of a boot does not ask WireGuard about a link that is not there', async t => {
  const mock = new MockKernel()
  const ran = []
  const tool = (program, args, input) => {
    if (program === 'wg') ran.push(args[0])
    return mock.tool(program, args, input)
  }
  await new Kernel({ keyFile, tool }).apply(plan(factsOf([TWO])))
  t.strictSame(ran, ['set'])
})

t.test('the key is made once, for its owner alone', async t => {
  const [file, { tool }] = [join(folder, 'mesh/key'), new MockKernel()]
  const key = await ownKey(file, tool)
  t.equal(await ownKey(file, tool), key)
  t.strictSame(
    [(await stat(file)).mode & 0o777, (await stat(join(folder, 'mesh'))).mode & 0o777],
    [0o600, 0o700],
  )
  await writeFile(file, 'torn')
  await t.rejects(ownKey(file, tool), { message: `${file}: invalid key` })
  t.equal(await readFile(file, 'utf8'), 'torn')
})

// test/mesh/firewall.test.ts gives these files to the real nft.
t.test("nft's whole input", async t => {
  const containers = {
    range: ['10.184.8.0/21', TWO.block],
    block: '10.184.8.0/21',
    pairs: [['10.184.16.0/24', '10.184.8.0/24']],
    trusted: ['10.184.8.3'],
    bridges: ['shop'],
  }
  const self = peerAt(1, { addresses: ['192.0.2.1', '198.51.100.1'] })
  const plans = {
    member: plan(factsOf([TWO, GUEST], { self, containers, allowed: ['203.0.113.0/24'] })),
    flannel: planFlannel({
      port: 8285,
      mtu: 1420,
      block: containers.block,
      peers: [TWO],
      containers: { ...containers, masquerade: '10.184.0.0/13' },
    }),
  }
  for (const [name, wanted] of Object.entries(plans)) {
    const text = `${(await applied(wanted)).first[0].replace('nft -f -\n', '')}\n`
    t.equal(text, expectedText(`nft/${name}.nft`, text), name)
  }
})
