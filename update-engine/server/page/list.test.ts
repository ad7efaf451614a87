import t from 'tap'
import { ALL, append, EMPTY, fits, patch, placeOf, queryOf, readPlace } from './list.ts'

const machine = (id, more = {}) => ({
  id,
  name: `Node-${id}`,
  group: 'stable',
  version: '0.1.0',
  state: 'waiting',
  lastSeen: '2026-12-22T12:00:00Z',
  ...more,
})
const answer = (ids, after) => ({ machines: ids.map(id => machine(id)), total: 4, ...(after && { after }) })

t.test('an address keeps the view', async t => {
  const filter = { ...ALL, search: 'a&b=#ü', state: 'failed' }
  t.strictSame(readPlace(placeOf(filter, 'x/1')), { filter, machine: 'x/1' })
  t.equal(placeOf(ALL, undefined), '', 'nothing is chosen, nothing is said')
  t.strictSame(readPlace('constructor=1&nothing'), { filter: ALL, machine: undefined })
  t.equal(queryOf(filter, 100, '7'), 'state=failed&search=a%26b%3D%23%C3%BC&sort=state&after=7&limit=100')
  t.equal(queryOf(ALL, 1), 'retired=false&sort=state&limit=1', 'only a search finds retired machines unasked')
})

t.test('pages follow one another, and nobody is listed twice', async t => {
  const first = append(EMPTY, answer(['1', '2'], 'x'))
  const all = append(first, answer(['2', '3', '4']))
  t.strictSame([first.after, all.after], ['x', undefined])
  t.strictSame(
    all.rows.map(({ id }) => id),
    ['1', '2', '3', '4'],
  )
})

t.test('news changes rows in their places', async t => {
  const filter = { ...ALL, state: 'waiting' }
  const list = append(EMPTY, answer(['1', '2']))
  const news = (...rows) => new Map(rows.map(row => [row.id, row]))
  const seen = patch(list, news(machine('2', { lastSeen: 'later' })), filter)
  t.strictSame([seen.rows[1].lastSeen, seen.isStale], ['later', false])
  t.strictSame(patch(list, news(machine('2', { state: 'failed' })), filter).isStale, true, 'fits no more')
  t.strictSame(patch(list, news(machine('9')), filter).isStale, true, 'is new')
  t.strictSame(
    patch(list, news(machine('9', { state: 'failed' })), filter).isStale,
    false,
    'does not concern it',
  )
})

t.test('a search finds names and ids in any case', async t => {
  for (const search of ['node-7A', ' 7a ', ''])
    t.ok(fits({ ...ALL, search }, machine('7a')), JSON.stringify(search))
  t.notOk(fits({ ...ALL, search: 'x' }, machine('7a')))
  t.notOk(fits({ ...ALL, reason: 'stage' }, machine('7a')), 'it has no reason')
})
