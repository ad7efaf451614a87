import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { Loop } from './loop.ts'

/** The effects of a step that changes the roster and shows it. */
const change = (id, reset = []) => [
  { kind: 'save', text: id },
  { kind: 'apply', view: id, reset },
  { kind: 'answer-poll', id },
]

function loopOf(t, fails = () => false) {
  const [events, lines, stalls] = [[], [], []]
  const slowly = async name => {
    events.push(name)
    await turn()
    if (fails(name)) throw new UserError('no room')
    events.push('done')
  }
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  const executors = {
    save: text => slowly(`save ${text}`),
    apply: (view, reset) => slowly(`apply ${view} ${reset}`.trim()),
    mend: () => slowly('mend'),
    begin: ({ id }) => events.push(`show ${id}`),
    onStall: reason => stalls.push(reason),
    log: line => lines.push(line),
  }
  return { loop: new Loop(executors, stop.signal), events, lines, stalls }
}

t.test('nothing is shown before it is saved and applied, and what waits becomes one batch', async t => {
  const { loop, events } = loopOf(t)
  loop.push(change(1))
  await turn()
  loop.push(change(2, ['a']))
  loop.mend()
  loop.push(change(3, ['b']))
  await loop.settled()
  t.equal(
    events.join(', '),
    'save 1, done, apply 1, done, show 1, mend, done, save 3, done, apply 3 a,b, done, show 2, show 3',
  )
})

t.test('a full disk holds answers back, but not a removal from the kernel', async t => {
  let failures = 1
  const { loop, events, lines, stalls } = loopOf(t, name => name.startsWith('save') && failures-- > 0)
  loop.push(change(1))
  while (stalls.length === 0) await turn()
  t.equal(loop.obstacle, 'cannot save the roster: no room')
  await loop.settled()
  t.equal(events.join(', '), 'save 1, apply 1, done, save 1, done, show 1')
  t.strictSame(lines, [
    'cannot save the roster: no room; trying again',
    'the roster is saved and applied again',
  ])
  t.equal(loop.obstacle, undefined)
})

t.test('a failed apply is tried again with the latest view, and with its resets', async t => {
  const { loop, events, stalls } = loopOf(t, name => name === 'apply 1 a')
  loop.push(change(1, ['a']))
  while (stalls.length === 0) await turn()
  loop.push(change(2))
  await loop.settled()
  t.equal(events.join(', '), 'save 1, done, apply 1 a, save 2, done, apply 2 a, done, show 1, show 2')
})
