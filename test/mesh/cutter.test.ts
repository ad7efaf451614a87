// When the cutter acts. test/apps/cut.test.ts has real sockets.

import t from 'tap'
import { Cutter } from '../../daemons/mesh/host/cutter.ts'
import { VirtualClock } from '../fleet/lib/clock.ts'
import { peerAt } from '../lib/mesh-views.ts'

const BLOCK = '10.2.2.0/24'
const CUT = `ss --kill --tcp --numeric --no-header dst ${BLOCK}`
const HOUR_MS = 3_600_000

function scene(ended = { status: 0, stdout: 'one\ntwo\n', stderr: '' }) {
  const [clock, ran, lines] = [new VirtualClock(), [], []]
  const world = { probe: 'silent' }
  const cutter = new Cutter({
    clock,
    poller: { probe: async () => world.probe },
    tool: async (program, words) => ran.push([program, ...words].join(' ')) && ended,
    log: line => lines.push(line),
  })
  /** Shows the cutter these peers, and returns all that it has run some time later. */
  const after = async (ms, ...peers) => {
    cutter.follow({ self: peerAt(1), peers })
    await clock.advance(ms)
    return ran
  }
  return { cutter, world, lines, after }
}

const peer = (state, more) => peerAt(2, { block: BLOCK, state, ...more })

t.test('a machine that stays down loses its connections once for each death', async t => {
  const { after, lines } = scene()
  t.strictSame(await after(8999, peer('down')), [])
  t.strictSame(await after(1, peer('down')), [CUT])
  t.strictSame(await after(HOUR_MS, peer('down')), [CUT])
  t.strictSame(lines, ['core-2 stays down; connections to its containers ended: 2'])
  await after(0, peer('up'))
  await after(0, peer('down'))
  t.strictSame(await after(9000), [CUT, CUT], 'also if it is removed meanwhile')
})

t.test('an instance that is drained, replaced or gone on a living machine is not cut', async t => {
  const { after } = scene()
  const web = (last, more) => ({ network: 'shop', address: `10.2.2.${last}`, names: ['web'], ...more })
  for (const state of ['new', 'up', 'doubted'])
    for (const instances of [[web(2)], [web(2, { names: [] })], [web(3)], []])
      await after(HOUR_MS, peer(state, { report: { instances } }))
  t.strictSame(await after(HOUR_MS), [], 'nor is a living machine that is removed')
})

t.test('a machine whose kernel answers is not cut until it falls silent', async t => {
  const { after, world } = scene()
  for (world.probe of ['connected', 'refused']) t.strictSame(await after(HOUR_MS, peer('down')), [])
  world.probe = 'silent'
  t.strictSame(await after(9000, peer('down')), [CUT])
})

t.test('a return, a new owner of the block and the end of meshd call the cut off', async t => {
  for (const peers of [[peer('up')], [peerAt(3, { block: BLOCK })], undefined]) {
    const { after, cutter } = scene()
    await after(8000, peer('down'))
    if (peers === undefined) cutter.close()
    t.strictSame(await after(HOUR_MS, ...(peers ?? [])), [])
  }
})

t.test('a failure of ss is logged', async t => {
  const { after, lines } = scene({ status: 1, stdout: '', stderr: 'Operation not permitted\n' })
  await after(9000, peer('down'))
  t.strictSame(lines, [`cannot end the connections to ${BLOCK}: ss --kill: Operation not permitted`])
})
