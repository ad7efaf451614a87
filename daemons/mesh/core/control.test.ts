import t from 'tap'
import { Core, member, roster, secret } from '../../../test/lib/mesh.ts'
import type { Command } from './commands.ts'
import { withEpoch, withoutMembers } from './merge.ts'
import { DEFAULTS } from './settings.ts'

const NEW_SECRET = { kind: 'new-secret', secret: secret(1), force: false } as const
const failed = (message: string) => ({ kind: 'failed', message })
const remove = (...names: string[]) => ({ kind: 'remove', names, keepSecret: false, force: false }) as const
const guest = (name: string, number: number, address: string | null = null): Command => {
  return { kind: 'guest', name, address, key: member(number).key }
}

/** In `three`, core-2 is up and core-3 is down. */
function three(): Core {
  const core = new Core(roster([1, 2, 3]))
  core.hear(2)
  core.pass(15_000)
  return core
}

t.test('a new secret is done when those that are up show it', async t => {
  const core = three()
  t.equal(core.command(NEW_SECRET), undefined)
  core.hear(2, roster([1, 2, 3]))
  t.equal(core.result(), undefined)
  core.hear(2)
  t.strictSame(core.result(), {
    kind: 'changed',
    secret: secret(1),
    removed: [],
    heard: { by: 2, of: 3, missing: ['core-3'] },
  })
  t.strictSame(
    core.command({ ...NEW_SECRET, secret: secret(0) }),
    failed('that secret is retired; make another with: meshctl secret make'),
  )
  t.strictSame(core.command({ ...NEW_SECRET, secret: 'x' }), failed('invalid secret: must be 64 hex digits'))
  t.notOk(core.take('log').some(({ line }) => /[0-9a-f]{64}/.test(line)))
})

t.test('a change waits 30 s at most, and says if it has lost', async t => {
  const slow = three()
  slow.command({ kind: 'allow', network: '10.0.2.2' })
  slow.pass(29_999)
  t.equal(slow.result(), undefined)
  slow.pass(1)
  t.strictSame(slow.result(), { kind: 'heard', heard: { by: 1, of: 3, missing: ['core-2', 'core-3'] } })

  const beaten = three()
  beaten.command(NEW_SECRET)
  beaten.hear(2, withEpoch(roster([1, 2, 3]), secret(2), 'f'.repeat(16)))
  t.strictSame(beaten.result(), failed('another change won: run it again'))
})

t.test('a removal outlasts an epoch that beats it, and gives a third secret', async t => {
  const core = three()
  core.command(remove('172.17.8.3'))
  const own = core.state.roster.secret
  core.hear(2, withEpoch(roster([1, 2, 3]), secret(2), 'f'.repeat(16)))
  core.hear(2)
  const { epoch, secret: third } = core.state.roster
  t.strictSame(core.result(), {
    kind: 'changed',
    secret: third,
    removed: [member(3)],
    heard: { by: 2, of: 2, missing: [] },
  })
  t.strictSame([epoch, new Set([own, secret(2), third]).size], [2, 3])
})

t.test('what remove refuses', async t => {
  const core = three()
  t.strictSame(core.command(remove('core-1')), failed('core-1 is this machine; remove it from another one'))
  t.strictSame(core.command(remove('core-3', 'x\n')), failed('no member is called x ; see meshctl status'))
  t.strictSame(
    core.command(remove('core-2')),
    failed('only 1 of 2 machines that stay are up; wait for more than half, or add --force'),
  )
  t.strictSame(core.state.roster, roster([1, 2, 3]))
  core.command({ ...remove('core-2'), keepSecret: true })
  t.strictSame(core.state.roster, withoutMembers(roster([1, 2, 3]), [member(2)], false))
  const twins = new Core(roster([1, 2, member(3, { name: 'core-2' })]))
  t.strictSame(twins.command(remove('core-2')), failed('2 members are called core-2; give the first address'))
})

t.test('guests', async t => {
  const core = new Core(roster([member(1, { block: '10.184.8.0/21' })]), {
    addresses: ['172.17.8.1', '192.0.2.1'],
  })
  const laptop = member(7, { name: 'laptop', addresses: ['10.183.0.1'], machine: '', guest: true })
  const machines = [
    {
      key: member(1).key,
      endpoint: '192.0.2.1:2382',
      networks: ['172.17.8.1/32', '192.0.2.1/32', '10.184.8.0/21'],
    },
  ]
  const result = {
    kind: 'guest',
    guest: laptop,
    created: true,
    machines,
    heard: { by: 1, of: 1, missing: [] },
  }
  t.strictSame(core.command(guest('laptop', 7)), result)
  t.strictSame(core.command(guest('laptop', 8)), { ...result, created: false })
  core.command(guest('phone', 8))
  t.strictSame(
    core.view.peers.map(({ address, state }) => `${address} ${state}`),
    ['10.183.0.1 guest', '10.183.0.2 guest'],
  )
  for (const [command, message] of [
    [guest('core-1', 9), 'core-1 is a machine; choose another name'],
    [guest('a b', 9), 'invalid name: must be a host name'],
    [guest('x', 7), 'that key has been used; make another'],
    [guest('x', 9, '10.184.8.9'), '10.184.8.9 belongs to core-1; choose another address'],
    [
      guest('x', 9, '10.185.0.1'),
      "10.185.0.1 is in the containers' range 10.184.0.0/13; choose another address",
    ],
    [guest('x', 9, '127.0.0.1'), 'invalid address: must be an IPv4 address'],
    [
      guest('phone', 9, '10.0.0.1'),
      'phone has the address 10.183.0.2; to change it, first run: meshctl remove phone',
    ],
  ] as const)
    t.strictSame(core.command(command), failed(message))
  t.strictSame(core.command(remove('laptop')), {
    kind: 'changed',
    secret: null,
    removed: [laptop],
    heard: result.heard,
  })
})

t.test('allow and disallow', async t => {
  const core = new Core(undefined, { settings: { ...DEFAULTS, secret: secret(0), allow: ['10.0.2.2/32'] } })
  for (const network of ['10.2.0.0/16', '10.1.0.1', '10.1.0.1/32', '10.3.0.0/16'])
    core.command({ kind: 'allow', network })
  core.command({ kind: 'disallow', network: '10.3.0.0/16' })
  t.strictSame(core.command({ kind: 'allowed' }), {
    kind: 'allowed',
    settings: ['10.0.2.2/32'],
    roster: ['10.1.0.1/32', '10.2.0.0/16'],
  })
  t.strictSame(
    core.command({ kind: 'disallow', network: '10.0.2.2' }),
    failed('10.0.2.2/32 is allowed by the settings; take it out of coreos.mesh.allow'),
  )
  t.strictSame(
    core.command({ kind: 'disallow', network: '10.2.0.1' }),
    failed('10.2.0.1/32 is not in the list; see meshctl allow'),
  )
})

t.test('close names all that it would cut off', async t => {
  const core = three()
  const cluster = ['172.17.8.1', '172.17.8.2', '172.17.8.3', '172.17.8.4', '127.0.0.1']
  const close = {
    kind: 'close',
    force: false,
    cluster,
    strangers: { '172.17.8.1': ['172.17.8.2', '172.17.8.50'] },
  } as const
  const { message } = core.command(close) as { message: string }
  for (const part of [
    '172.17.8.50 (a client of core-1)',
    'unknown clients of core-2',
    '172.17.8.3 (core-3 is not up)',
    '172.17.8.4 (in etcd',
    'meshctl allow',
  ])
    t.match(message, part)
  t.equal(core.state.roster.closed, false)
  core.command({ kind: 'allow', network: '172.17.8.0/24' })
  core.hear(3)
  core.command({ ...close, strangers: { ...close.strangers, '172.17.8.2': [], '172.17.8.3': [] } })
  t.equal(core.state.roster.closed, true)
})

t.test('wait ends when all that may be up have asked for more', async t => {
  const core = new Core(roster([1, 2]))
  const poll = (counter: number) =>
    core.give({ kind: 'poll', id: 1, from: '172.17.8.2', after: `${core.state.word}-${counter}` })
  core.give({ kind: 'report', report: { instances: [] } })
  core.command({ kind: 'wait', timeoutMs: 10_000 })
  poll(1)
  poll(3)
  t.equal(core.result(), undefined)
  poll(2)
  t.strictSame(core.result(), { kind: 'heard', heard: { by: 2, of: 2, missing: [] } })
})

t.test('status', async t => {
  const core = new Core(withoutMembers(roster([1, 2, 3, 4]), [member(4)], false))
  core.hear(2)
  core.give({ kind: 'seeds', hosts: ['172.17.8.2', '172.17.8.4', 'seed.example'] })
  for (const { id, host } of core.take('knock'))
    core.give({
      kind: 'knocked',
      id,
      outcome: { kind: host === 'seed.example' ? 'another-secret' : 'no-answer' },
    })
  core.pass(15_000)
  const lines = [
    ['core-1', '172.17.8.1', 'this machine', null],
    ['core-2', '172.17.8.2', 'up', null],
    ['core-3', '172.17.8.3', 'down', 'no answer at 172.17.8.3:2382'],
    [null, 'seed.example:2382', 'down', 'another secret'],
  ].map(([name, address, state, reason]) => ({ name, address, block: null, state, reason }))
  t.strictSame(core.command({ kind: 'status' }), {
    kind: 'status',
    status: { closed: true, epoch: 0, lines },
  })
})

t.test('a host of an outside etcd is in the status only if a door answers there', async t => {
  const core = new Core(roster([1]))
  const outside = ['etcd.example', 'door.example']
  core.give({ kind: 'seeds', hosts: [...outside, 'seed.example'], outside })
  for (const { id, host } of core.take('knock'))
    core.give({
      kind: 'knocked',
      id,
      outcome: { kind: host === 'door.example' ? 'another-secret' : 'no-answer' },
    })
  t.strictSame(
    core.command({ kind: 'status' }).status.lines.map(({ address }) => address),
    ['172.17.8.1', 'door.example:2382', 'seed.example:2382'],
  )
})
