import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { checkWorking, noteWorking } from './host/trial.ts'

const CARD = {
  name: 'ens3',
  address: '52:54:00:00:00:01',
  device: '/sys/devices/0000:00:03.0',
  hasLink: true,
}
const broken = why => ({ why, isCertain: true })

/** A machine on which all works, in a folder and a time of its own. */
function machine(t) {
  const root = t.testdir({ run: { 'docker.pid': '', ingress: { 'haproxy.cfg': '' } } })
  const state = {
    nowMs: 0,
    cards: [CARD, { ...CARD, name: 'ens4', address: 'unused', device: 'b', hasLink: false }],
    mesh: 'peers',
  }
  const probes = Object.fromEntries(
    ['cards', 'gateway', 'mesh', 'container', 'proxy'].map(name => [
      name,
      async () => (typeof state[name] === 'function' ? state[name]() : state[name]),
    ]),
  )
  const clock = {
    now: () => state.nowMs,
    sleep: async ms => void Object.assign(state, { nowMs: state.nowMs + ms }),
  }
  const on = slot => ({ root, slot, probes, clock, log: () => {} })
  return {
    root,
    state,
    note: (isStopping = false) => noteWorking(on('a'), isStopping),
    check: async (slot = 'b') => {
      const trouble = await checkWorking(on(slot))
      return (
        trouble &&
        `${state.nowMs / 1000} s, ${readFileSync(`${root}/run/orlop/trial`, 'utf8').trim()}: ${trouble.why}`
      )
    },
  }
}

for (const [change, verdict] of [
  [{}, undefined],
  [{ cards: [{ ...CARD, name: 'enp0s3' }] }, undefined],
  [{ cards: [{ ...CARD, address: 'random' }] }, undefined],
  [{ cards: [] }, '90 s, certain: the network interface ens3 (52:54:00:00:00:01) is missing'],
  [{ container: broken('no veth') }, '90 s, certain: no veth'],
  [{ proxy: broken('no proxy') }, '90 s, certain: no proxy'],
  [
    { cards: [{ ...CARD, hasLink: false }], proxy: broken('no proxy') },
    '360 s, unsure: the network interface ens3 has no link',
  ],
  [{ gateway: { why: 'silent', isCertain: false } }, '360 s, unsure: silent'],
  [{ mesh: 'alone' }, '360 s, unsure: the mesh reaches no other machine'],
  [{ mesh: 'none' }, '360 s, unsure: mesh.service does not answer'],
])
  t.test(verdict ?? 'a good slot', async t => {
    const { state, note, check } = machine(t)
    await note()
    Object.assign(state, change)
    t.equal(await check('a'), undefined, 'the slot that made the record is not compared with it')
    t.equal(await check(), verdict)
  })

t.test('what did not work before is not asked for', async t => {
  const { state, note, check } = machine(t)
  t.equal(await check(), undefined, 'nor anything without a record')
  Object.assign(state, {
    gateway: broken('none'),
    mesh: 'none',
    container: broken('none'),
    proxy: broken('none'),
  })
  await note()
  t.equal(await check(), undefined)
})

t.test('what the machine has given up while the update waited is not missed', async t => {
  const { state, note, check } = machine(t)
  await note()
  Object.assign(state, {
    mesh: 'alone',
    proxy: broken('it is stopped for the restart'),
    container: () => t.fail('no container starts at a shutdown'),
  })
  await note(true)
  state.container = undefined
  t.match(await check(), /it is stopped for the restart/, 'but the proxy is')
})

t.test(
  'a switch that comes back in time leaves no trace, and its time does not count against Docker',
  async t => {
    const { root, state, note, check } = machine(t)
    await note()
    state.mesh = () => (state.nowMs < 200_000 ? 'alone' : 'peers')
    state.container = () => (state.nowMs < 260_000 ? broken('not yet') : undefined)
    t.equal(await check(), undefined)
    t.strictSame(
      ['trial', 'unhealthy'].filter(name => existsSync(`${root}/run/orlop/${name}`)),
      [],
    )
  },
)
