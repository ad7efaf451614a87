import t from 'tap'
import { member, roster, secret } from '../../../test/lib/mesh.ts'
import { Random } from '../../../test/lib/random.ts'
import { merge, withEpoch, withMember, withoutMembers } from './merge.ts'
import { decodeRoster, digestOf, MARKS_MAX } from './roster.ts'
import type { Roster } from './types.ts'

const names = ({ members }: Roster) => members.map(({ name }) => name).sort()
const joined = (one: Roster, other: Roster) => merge(one, other).roster
const text = (one: Roster) => JSON.stringify(one)
const epoch = (one: Roster, number: number, tag: string) => withEpoch(one, secret(number), tag)
const ban = (one: Roster, number: number) => withoutMembers(one, [member(number)], true)

t.test('with one secret the lists are joined, whatever the epochs', async t => {
  const moved = member(2, { serial: 2, addresses: ['172.17.8.9'] })
  const heir = member(4, { serial: 2, addresses: ['172.17.8.3'] })
  const merged = joined(roster([1, 2, 3], { epoch: 3, tag: 'a' }), roster([moved, heir, 5], { closed: true }))
  t.strictSame(merged, roster([1, moved, heir, 5], { epoch: 3, tag: 'a', closed: true }))
})

t.test('another secret brings no member, but a later record of one', async t => {
  const moved = member(2, { serial: 2, addresses: ['172.17.8.9'] })
  const allowed = { serial: 1, list: ['10.0.0.0/8'] }
  const winner = epoch(roster([1, 2]), 1, 'a')
  t.strictSame(merge(winner, roster([1, moved, 3], { allowed })), {
    roster: epoch(roster([1, moved], { allowed }), 1, 'a'),
    exposed: false,
  })
})

t.test('a removal that keeps the secret stays', async t => {
  const before = roster([1, 2, 3])
  const after = withoutMembers(before, [member(3)], false)
  t.strictSame(joined(after, roster([1, member(3, { serial: 9 })])), after)
  t.strictSame(names(withMember(after, member(3))), ['core-1', 'core-2'])
  t.strictSame(names(joined(after, epoch(before, 1, 'a'))), ['core-1', 'core-2'])
})

t.test('of two epochs at once, one that a banned machine has seen is exposed', async t => {
  const before = roster([1, 2, 3])
  const removal = (tag: string) => epoch(ban(before, 3), 1, tag)
  const change = withMember(epoch(before, 2, 'b'), member(4))
  const lost = merge(removal('a'), change)
  t.strictSame(
    [lost.exposed, names(lost.roster)],
    [true, ['core-1', 'core-2']],
    'core-4 may be core-3 with a new key',
  )
  const won = merge(removal('c'), change)
  t.strictSame([won.exposed, names(won.roster), won.roster.secret], [false, ['core-1', 'core-2'], secret(1)])
  t.strictSame(
    won.roster.retired.map(({ id }) => id),
    [secret(0), secret(2)].map(digestOf).sort(),
  )
})

t.test('a new machine with the newest secret does not retire it at a member that is behind', async t => {
  const merged = joined(roster([4], { secret: secret(2) }), epoch(roster([1, 4]), 1, 'a'))
  t.strictSame(
    merged.retired.map(({ id }) => id),
    [digestOf(secret(0))],
  )
})

t.test('a full list forgets its oldest mark', async t => {
  const retired = Array.from({ length: MARKS_MAX }, (_, serial) => ({ id: digestOf(`${serial}`), serial }))
  const serials = epoch(roster([1], { epoch: MARKS_MAX, retired }), 1, 'a').retired.map(
    ({ serial }) => serial,
  )
  t.strictSame([serials.length, Math.min(...serials), Math.max(...serials)], [MARKS_MAX, 1, MARKS_MAX])
})

/** `histories` gives rosters that began as one, and went their own ways. */
function histories(
  random: Random,
  count: number,
  { moves, epochs }: { moves: boolean; epochs: boolean },
): Roster[] {
  const rosters = Array.from({ length: count }, () => roster([1, 2, 3]))
  for (let act = 1; act < 20; act++) {
    const at = random.below(count)
    const one = rosters[at]!
    const number = 1 + random.below(6)
    const addresses = [`172.17.8.${moves ? 1 + random.below(6) : number}`]
    rosters[at] = random.pick([
      () =>
        withMember(
          one,
          member(number, { serial: random.below(4), addresses, machine: `m${random.below(2)}` }),
        ),
      () => withMember(one, member(number, { serial: random.below(4), addresses })),
      () => withoutMembers(one, [member(number)], false),
      () => ({ ...one, allowed: { serial: one.allowed.serial + 1, list: [`10.0.0.${number}/32`] } }),
      () => decodeRoster({ ...one, closed: number === 1 || one.closed, [`later${number % 2}`]: act }, 'r'),
      () => (epochs ? epoch(random.below(2) === 0 ? one : ban(one, number), act, digestOf(`${act}`)) : one),
    ])()
  }
  return rosters
}

t.test('merge is commutative and idempotent, and gives a valid roster', async t => {
  const broken = []
  for (let seed = 0; seed < 300; seed++) {
    const [a, b] = histories(new Random(seed), 2, { moves: true, epochs: true }) as [Roster, Roster]
    const merged = joined(a, b)
    if (JSON.stringify(merge(a, b)) !== JSON.stringify(merge(b, a))) broken.push(`${seed}: order`)
    if (text(joined(merged, merged)) !== text(merged)) broken.push(`${seed}: repeat`)
    if (text(decodeRoster(JSON.parse(text(merged)), 'r')) !== text(merged)) broken.push(`${seed}: form`)
  }
  t.strictSame(broken, [])
})

t.test('merge is associative while secret and addresses stay', async t => {
  const broken = []
  for (let seed = 0; seed < 300; seed++) {
    const [a, b, c] = histories(new Random(seed), 3, { moves: false, epochs: false }) as [
      Roster,
      Roster,
      Roster,
    ]
    if (text(joined(joined(a, b), c)) !== text(joined(a, joined(b, c)))) broken.push(seed)
  }
  t.strictSame(broken, [])
})

t.test('gossip in any order ends with one roster, which has no removed member', async t => {
  const broken = []
  let renewals = 0
  for (let seed = 0; seed < 200; seed++) {
    const random = new Random(seed)
    const rosters = histories(random, 4, { moves: true, epochs: true })
    const removed = new Set(rosters.flatMap(one => one.removed.map(({ id }) => id)))
    for (let round = 0; round < 500 && new Set(rosters.map(text)).size > 1; round++) {
      const at = random.below(rosters.length)
      const { roster, exposed } = merge(rosters[at]!, random.pick(rosters))
      rosters[at] = exposed ? epoch(roster, 100 + ++renewals, digestOf(`${-renewals}`)) : roster
    }
    if (new Set(rosters.map(text)).size > 1 || rosters[0]!.members.some(({ key }) => removed.has(key)))
      broken.push(seed)
  }
  t.strictSame(broken, [])
  t.ok(renewals > 20, `${renewals} exposed secrets were replaced`)
})
