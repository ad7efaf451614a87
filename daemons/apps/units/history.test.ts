import t from 'tap'
import { decodeReport, encodeReport } from '#lib/apps/reports.ts'
import { History } from './history.ts'

const UNIT = 'shop.web.r1@1.service'

/** Each word is an action, with its number after a colon. A start brings a new container. */
function after(words, history = new History()) {
  let container = 0
  for (const [at, word] of words.split(' ').entries()) {
    const [action, number] = word.split(':')
    if (action === 'start') container++
    if (action === 'sick') history.see(UNIT, `${container}`, 'no', undefined)
    else
      history.hear({
        unit: UNIT,
        container: `${container}`,
        action,
        at: 1e6 + at * 20_000,
        number: Number(number),
      })
  }
  const { restarts, lastExit } = history.reports.get(UNIT)
  return [restarts, lastExit?.status, lastExit?.cause].filter(part => part !== undefined).join(' ')
}

t.test('only an end that nobody asked for is an exit, and the next start a restart', async t => {
  const wanted = {
    'start die:3': '0 3',
    'start die:3 start die:0 start': '2 0',
    'start kill:15 die:143 start': '0',
    'start kill:15 kill:9 die:137 start': '0',
    'start die:3 start kill:15 die:0 start': '1 3',
    'start kill:9 die:137 start': '1 137',
    'start kill:1 die:1 start': '1 1',
    'start oom die:137 start': '1 137 memory',
    'start die:137 oom start': '1 137 memory',
    'start oom kill:1 die:2': '0 2',
    'start sick kill:15 die:143 start': '1 143 unhealthy',
  }
  t.strictSame(Object.fromEntries(Object.keys(wanted).map(words => [words, after(words)])), wanted)
})

t.test('a new daemon goes on counting, and does not believe in the old container', async t => {
  const [old, fresh] = [new History(), new History()]
  after('start die:3 start sick', old)
  fresh.inherit(decodeReport(encodeReport(old.reports)))
  t.strictSame(fresh.reports.get(UNIT), {
    lastExit: { at: 1_020_000, status: 3 },
    container: '',
    restarts: 1,
  })
  t.equal(after('start die:4 start', fresh), '2 4')
})

t.test(
  'a container that has outlived a break in the events is known again, and is not a restart',
  async t => {
    const history = new History()
    history.start(UNIT, 'a')
    history.interrupt()
    t.equal(history.reports.get(UNIT).container, '')
    history.start(UNIT, 'a')
    t.strictSame(history.reports.get(UNIT), { container: 'a', restarts: 0 })
  },
)

t.test('the memory changes in steps', async t => {
  const history = new History()
  history.start(UNIT, 'a')
  const seen = [100, 109, 91, 111, undefined].map(bytes => {
    history.see(UNIT, 'a', undefined, bytes)
    return history.reports.get(UNIT).memoryBytes
  })
  t.strictSame(seen, [100, 100, 100, 111, 111])
})

t.test('a report that is damaged, or of a newer release, is none', async t => {
  const units = { [UNIT]: { container: '', restarts: 0 } }
  const texts = [
    '',
    'null',
    { format: 2, units },
    { format: 1, units: { a: null } },
    { format: 1, units: { a: { container: 1 } } },
  ]
  for (const text of texts)
    t.equal(decodeReport(typeof text === 'string' ? text : JSON.stringify(text)), undefined)
  t.equal(decodeReport(JSON.stringify({ format: 1, units })).size, 1)
})
