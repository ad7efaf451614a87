import t from 'tap'
import { ALL, append, EMPTY } from './list.ts'
import { newModel, takeGroup, takeHappening, takeMachines } from './model.ts'

const row = (id, more = {}) => ({
  id,
  name: id,
  group: 'a',
  version: '1.0.0',
  state: 'waiting',
  lastSeen: '',
  ...more,
})
const group = (id, state, version = '1.1.0') => ({
  id,
  name: id,
  ...(state && { rollout: { state, version } }),
})
const model = more => ({ ...newModel(ALL, undefined, 0), ...more })

t.test('a roll-out that changes is said aloud, once', async t => {
  const before = model({ groups: [group('a', 'running'), group('b')] })
  t.strictSame(takeGroup(before, group('a', 'running')).said, undefined, 'nothing new')
  const { groups, said } = takeGroup(before, group('a', 'halted'))
  t.equal(said, 'Roll-out of 1.1.0 to a: halted')
  t.strictSame(
    groups.map(({ id, rollout }) => [id, rollout?.state]),
    [
      ['a', 'halted'],
      ['b', undefined],
    ],
    'and the order stays',
  )
  t.equal(takeGroup(before, group('c')).groups.length, 3, 'a group that is new')
})

t.test('a machine changes in the list and in its life', async t => {
  const reason = { code: 'stage', text: 'later' }
  const list = append(EMPTY, { machines: [row('1', { reason })], total: 1 })
  const life = { ...row('1', { reason }), firstSeen: 'then', history: [{ kind: 'joined' }] }
  const news = takeMachines(model({ list, life }), new Map([['1', row('1', { state: 'offered' })]]))
  t.equal(news.list.rows[0].state, 'offered')
  t.strictSame(
    news.life,
    { ...row('1', { state: 'offered' }), firstSeen: 'then', history: life.history },
    'no reason is left',
  )
})

t.test('the routine of machines stays in their history', async t => {
  const before = model({ life: { ...row('1'), history: [] } })
  const event = (kind, machine) => ({ at: '', kind, text: '', ...(machine && { machine }) })
  const routine = takeHappening(before, event('installed', '1'))
  t.strictSame([routine.activity, routine.life.history.length], [undefined, 1])
  t.equal(takeHappening(before, event('failed', '2')).activity.length, 1)
  t.equal(takeHappening(before, event('stage')).activity.length, 1)
})
