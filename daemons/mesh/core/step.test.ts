import t from 'tap'
import { Core, member, roster, secret } from '../../../test/lib/mesh.ts'
import type { Effect, KnockOutcome } from './effects.ts'
import { withEpoch, withoutMembers } from './merge.ts'
import { MEMBERS_MAX } from './roster.ts'
import { DEFAULTS } from './settings.ts'
import { secretOf } from './step.ts'
import { guardOf } from './view.ts'

const kinds = (effects: Effect[]) => effects.map(({ kind }) => kind).filter(kind => kind !== 'log')
const states = (core: Core) => core.view.peers.map(({ state }) => state)
const settings = (change: object) => ({ settings: { ...DEFAULTS, secret: secret(0), ...change } })
const answer = (message: object): KnockOutcome => ({
  kind: 'answer',
  line: JSON.stringify(message),
  address: '192.0.2.7',
})

/** `knocked` ends the only knock that is under way, and returns it. */
function knocked(core: Core, outcome: KnockOutcome) {
  const [knock, ...more] = core.take('knock')
  t.strictSame(more, [])
  core.give({ kind: 'knocked', id: knock!.id, outcome })
  return knock!
}

function failPoll(core: Core): void {
  core.give({ kind: 'polled', id: core.take('poll')[0]!.id, outcome: { kind: 'failed' } })
}

t.test('a start', async t => {
  t.strictSame(kinds(new Core().effects), ['save', 'apply'])
  t.equal(new Core(roster([1])).state.own.serial, 1, 'the serial stays with the record')
  t.strictSame(
    new Core(roster([1]), { name: 'no name' }).state.own,
    member(1, { serial: 2, name: '172-17-8-1' }),
  )
  const { key } = member(9)
  t.strictSame(
    new Core(roster([1]), { key }).state.roster.members,
    [member(1, { key, serial: 2 })],
    'a lost key',
  )
  t.equal(
    secretOf(new Core(roster([1]), settings({ secret: secret(1) })).state),
    secret(1),
    'alone, it follows the settings',
  )
  const joined = new Core(roster([1, 2]), settings({ secret: secret(1) }))
  t.equal(secretOf(joined.state), secret(0))
  t.match(joined.take('log')[0]!.line, 'meshctl secret new -')
})

t.test('the door', async t => {
  const core = new Core(withoutMembers(roster([1, 2, member(3, { serial: 5 }), 4]), [member(4)], false))
  core.hear(2)
  const at = (number: number) => ({ member: member(9, { addresses: [`172.17.8.${number}`] }) })
  t.strictSame(core.knock({ member: member(1) }), { error: 'self' })
  t.strictSame(core.knock(at(1)), { error: 'taken', by: 'core-1' })
  t.strictSame(core.knock(at(2)), { error: 'taken', by: 'core-2' })
  t.strictSame(core.knock(at(3)), { error: 'stale', serial: 5 })
  t.strictSame(core.knock({ member: member(3) }), { error: 'stale', serial: 5 })
  t.strictSame(core.knock({ member: member(4) }), { error: 'removed' })
  t.equal(core.knock({ member: member(9) }, secret(1)), null, 'the secret has changed since the handshake')
  t.equal(core.knock({ member: member(9, { name: '$(x)' }) }), null)
  t.equal(core.view.peers.length, 2)
  t.equal(core.take('log').filter(({ line }) => /refused|ignored/.test(line)).length, 1, 'one line a minute')
  const line = JSON.stringify({
    member: member(9),
    known: member(8, { serial: 7, addresses: ['172.17.8.1'] }),
  })
  const effects = core.give({ kind: 'knock', id: 1, from: '192.0.2.1', secret: secret(0), line })
  t.strictSame(kinds(effects), ['save', 'apply', 'answer-knock'])
  t.strictSame(JSON.parse(core.take('answer-knock')[0]!.line!), {
    member: member(1, { serial: 8 }),
    roster: core.state.roster,
  })
})

t.test('a full door lets only members in', async t => {
  const others = Array.from({ length: MEMBERS_MAX - 1 }, (_, at) =>
    member(at + 300, { addresses: [`10.0.${at >> 8}.${at & 255}`] }),
  )
  const core = new Core(roster([1, ...others]))
  t.strictSame(core.knock({ member: member(2) }), { error: 'full' })
  t.strictSame(core.knock({ member: others[0] }), { member: member(1), roster: core.state.roster })
})

t.test('joining by a seed', async t => {
  const core = new Core(undefined, settings({ join: ['seed.example:9', '172.17.8.1:2382'] }))
  core.give({ kind: 'seeds', hosts: ['127.0.0.1', 'a b'] })
  knocked(core, answer({ error: 'stale', serial: 4 }))
  const own = member(1, { serial: 5 })
  const theirs = roster([own, 2], { epoch: 2, tag: 'a' })
  t.strictSame(JSON.parse(knocked(core, answer({ member: member(2), roster: theirs })).line), { member: own })
  t.strictSame([core.state.roster, core.view.peers[0]!.endpoint], [theirs, '192.0.2.7:9'])
  t.notOk(kinds(core.pass(500)).includes('ready'), 'the tunnel may still come up')
  core.hear(2)
  t.strictSame(kinds(core.pass(60_000)), ['ready'], 'and no more knocks')
})

t.test('pauses between knocks', async t => {
  const core = new Core(undefined, settings({ join: ['seed.example:9'] }))
  const seconds = []
  for (let second = 0; second < 330; second++, core.pass(1000)) {
    for (const { id } of core.take('knock')) {
      seconds.push(second)
      core.give({ kind: 'knocked', id, outcome: { kind: 'no-answer' } })
    }
  }
  t.strictSame(seconds.slice(59), [118, 120, 124, 132, 148, 180, 240, 300])
})

t.test('the secret of the settings', async t => {
  const behind = () => new Core(roster([1, 2]), settings({ secret: secret(2) }))
  const core = behind()
  t.equal(knocked(core, { kind: 'another-secret' }).secret, secret(0))
  t.equal(
    knocked(core, answer({ member: member(2), roster: withEpoch(roster([1, 2]), secret(2), 'a') })).secret,
    secret(2),
  )
  t.equal(secretOf(core.state), secret(2))

  const skipped = behind()
  knocked(skipped, { kind: 'another-secret' })
  knocked(skipped, answer({ member: member(3), roster: roster([1, 3], { secret: secret(2) }) }))
  t.strictSame(skipped.state.roster, roster([1, 2]), 'it needs a later epoch')

  const retired = new Core(withEpoch(roster([1, 2]), secret(1), 'a'))
  knocked(retired, { kind: 'another-secret' })
  t.strictSame(retired.take('knock'), [], 'it is not tried once it is retired')
})

t.test('what a removed machine answers is ignored, however high its epoch', async t => {
  const core = new Core(roster([1, 2]))
  core.command({ kind: 'remove', names: ['core-2'], keepSecret: false, force: false })
  const before = core.state.roster
  const theirs = roster([1, 2, 3], { epoch: 9, tag: 'f' })
  core.hear(2, theirs)
  knocked(core, answer({ member: member(3), roster: theirs }))
  t.equal(core.state.roster, before)
})

t.test('a later record of this machine is outbid', async t => {
  const core = new Core(roster([1, 2]))
  core.hear(2, roster([member(1, { serial: 7, name: 'old' }), 2]))
  t.strictSame(core.state.roster, roster([member(1, { serial: 8 }), 2]))
})

t.test('a bad answer is dropped whole', async t => {
  for (const [shown, reason] of [
    [
      { ...roster([1, 2]), members: [member(3), member(4, { addresses: ['127.0.0.1'] })] },
      'invalid roster.members[1].addresses[0]',
    ],
    [roster([1, 2, 3], { secret: secret(1) }), 'its cluster was founded with another secret'],
    [withoutMembers(roster([1, 2, 3]), [member(1)], false), 'its roster has removed this machine'],
  ] as const) {
    const core = new Core(roster([1, 2]))
    core.hear(2, shown, { units: [] })
    t.strictSame([core.state.roster, states(core), core.view.peers[0]!.report], [roster([1, 2]), ['new'], {}])
    t.match(core.take('log')[0]!.line, `ignored the answer of core-2 (172.17.8.2): ${reason}`)
  }
})

t.test('up and down', async t => {
  const core = new Core(roster([1, 2]))
  core.hear(2, undefined, { units: ['a'] })
  const { report } = core.view.peers[0]!
  t.strictSame(kinds(core.hear(2, undefined, { units: ['a'] })), ['poll'], 'no news')
  for (const [outcome, state] of [
    ['refused', 'up'],
    ['connected', 'up'],
    ['silent', 'down'],
  ] as const) {
    failPoll(core)
    t.strictSame(states(core), ['doubted'])
    core.give({ kind: 'probed', id: core.take('probe')[0]!.id, outcome })
    t.strictSame(states(core), [state])
    core.pass(2000)
  }
  t.equal(core.view.peers[0]!.report, report)
  t.strictSame(
    core.take('poll').map(({ after }) => after),
    [''],
  )
})

t.test('a peer that is down is reset at most once a minute', async t => {
  const core = new Core(roster([1, 2]))
  const resets = () => core.take('apply').flatMap(({ reset }) => reset).length
  core.pass(14_999)
  core.knock({ member: member(2) })
  t.strictSame([states(core), resets()], [['new'], 0])
  core.pass(1)
  core.knock({ member: member(2) })
  core.pass(59_999)
  core.knock({ member: member(2) })
  t.strictSame([states(core), resets()], [['down'], 1])
  core.pass(15_001)
  t.equal(resets(), 1, 'also without a knock')
})

t.test('polls of others', async t => {
  const core = new Core(roster([1, 2, member(3, { guest: true })]))
  const poll = (from: number, after: string) =>
    core.give({ kind: 'poll', id: 1, from: `172.17.8.${from}`, after })
  const statuses = () => core.take('answer-poll').map(({ status }) => status)
  const body = () => JSON.parse(core.take('answer-poll')[0]!.body)
  poll(3, '')
  poll(9, '')
  t.strictSame(statuses(), [403, 403])
  poll(2, 'other-1')
  const first = body()
  t.strictSame(first.roster, core.state.roster)
  poll(2, first.rev)
  core.give({ kind: 'report', report: {} })
  core.pass(4999)
  t.strictSame(statuses(), [])
  core.pass(1)
  t.strictSame(statuses(), [304])
  poll(2, first.rev)
  core.give({ kind: 'report', report: { units: [] } })
  const second = body()
  t.strictSame(second, { rev: `${core.state.word}-2`, units: [] }, 'without the roster that it has heard')
  poll(2, second.rev)
  core.command({ kind: 'remove', names: ['core-2'], keepSecret: false, force: false })
  t.strictSame(statuses(), [403], 'a removed machine does not get the news')
})

t.test('changes of the roster within a second go out together', async t => {
  const core = new Core(roster([1, 2]))
  const poll = (after: string) => core.give({ kind: 'poll', id: 1, from: '172.17.8.2', after })
  poll('')
  poll(JSON.parse(core.take('answer-poll')[0]!.body).rev)
  core.knock({ member: member(3) })
  core.knock({ member: member(4) })
  core.pass(999)
  t.strictSame(core.take('answer-poll'), [])
  core.pass(1)
  t.strictSame(JSON.parse(core.take('answer-poll')[0]!.body).roster, roster([1, 2, 3, 4]))
})

t.test('an open machine routes a peer from a handshake until it is down', async t => {
  const core = new Core(roster([1, 2]), settings({ guard: 'later' }))
  const routed = () => core.take('apply').at(-1)?.view.peers[0]?.routed
  const shake = (time: number) =>
    core.give({ kind: 'handshakes', handshakes: new Map([[member(2).key, time]]) })
  shake(0)
  t.equal(routed(), false)
  shake(5)
  t.equal(routed(), true)
  core.pass(15_000)
  shake(5)
  t.equal(routed(), false)
  shake(4)
  core.hear(2)
  core.pass(15_000)
  t.equal(routed(), true)
})

t.test('the view settles addresses and blocks', async t => {
  const all = roster([
    member(1, { block: '10.184.8.0/21', addresses: ['172.17.8.1', '192.0.2.1'] }),
    member(2, { block: '10.184.9.0/24', addresses: ['172.17.8.2', '192.0.2.9'] }),
    member(3, { block: '172.17.0.0/16', addresses: ['172.17.8.3', '192.0.2.9'] }),
    member(10, { block: '10.184.16.0/21', addresses: ['172.17.8.10', '192.0.2.10'] }),
  ])
  const { self, peers } = new Core(all, { addresses: ['172.17.8.1', '172.17.8.2'] }).view
  t.strictSame(
    [self, ...peers].map(({ addresses, block }) => [...addresses, block]),
    [
      ['172.17.8.1', '10.184.8.0/21'],
      ['172.17.8.2', null],
      ['172.17.8.3', null],
      ['172.17.8.10', '192.0.2.10', '10.184.16.0/21'],
    ],
  )
  const saved = {
    key: member(1).key,
    roster: roster([1, 2], { closed: true, allowed: { serial: 1, list: ['10.0.0.0/8'] } }),
  }
  const later = { guard: 'later', allow: ['1.1.1.1/32'] } as const
  t.strictSame(guardOf(later, saved), {
    closed: true,
    allowed: ['1.1.1.1/32', '10.0.0.0/8'],
    members: ['172.17.8.2'],
    own: ['172.17.8.1'],
  })
  t.strictSame(guardOf(later, undefined), { closed: false, allowed: ['1.1.1.1/32'], members: [], own: [] })
})
