import t from 'tap'
import { revision, Scene } from '../../../../test/lib/apps/scene.ts'

const UNIT = '[Service]\nExecStart=/bin/true\n[X-Fleet]\nSpread=%p@*\n'
const unit = short => `shop.web.${short}.service`

/** Three machines run revision 1, and get instances in turn. Old instances stop slowly. */
function running(web = {}) {
  const scene = new Scene()
  for (const id of ['n', 'o']) scene.setMachine(id)
  scene.place = name => ['m', 'n', 'o'][(Number(/@(\d+)/.exec(name)[1]) - 1) % 3]
  scene.deploy(revision(1, { web: { count: 3, unit: UNIT, ...web } }))
  scene.fate = () => 'starting'
  scene.stopsSlowly = () => true
  const after = (change, ms = 1_000) => {
    change()
    return scene.settle(ms).replaceAll('web.', '')
  }
  return {
    scene,
    deploy: (more = {}) =>
      scene.deploy(revision(2, { web: { count: 3, unit: UNIT, ...web, ...more } })).replaceAll('web.', ''),
    serves: short => after(() => scene.setReport(unit(short), { isServing: true })),
    becomes: (short, state) => after(() => scene.report(unit(short), state)),
    gone: short => after(() => scene.view.states.delete(unit(short))),
    after,
  }
}

t.test(
  'the next instance starts when the last serves, and an old one stops only when a new one has passed',
  async t => {
    const { deploy, serves, becomes, gone } = running({ count: 5 })
    t.equal(deploy(), 'rolling +r2@1')
    t.equal(serves('r2@1'), '+r2@2')
    t.equal(becomes('r2@1', 'passed'), '-r1@5', 'of a machine with the most instances')
    t.equal(serves('r2@2'), '+r2@3', 'while the old one stops')
    t.equal(serves('r2@3'), '', 'three more than the count are the most')
    t.equal(gone('r1@5'), '+r2@4')
  },
)

t.test('nothing overlaps where a machine would need more memory for it', async t => {
  for (const web of [{ reservedBytes: 1 }, { unit: `${UNIT}MachineMetadata=a=b\n` }]) {
    const { deploy, serves, becomes, gone } = running(web)
    deploy()
    t.strictSame([serves('r2@1'), becomes('r2@1', 'passed'), gone('r1@1')], ['', '-r1@1', '+r2@2'])
  }
})

t.test('an instance that has exited holds the roll-out up until it has passed', async t => {
  const { scene, deploy, serves, becomes, after } = running()
  deploy()
  serves('r2@1')
  const lastExit = { at: 1, status: 1 }
  t.equal(
    after(() => scene.setReport(unit('r2@2'), { isServing: true, lastExit })),
    '',
  )
  t.equal(becomes('r2@1', 'passed'), '')
  t.equal(becomes('r2@2', 'passed'), '+r2@3 -r1@2 -r1@1')
})

t.test('monitor counts from when all serve, and the end waits for the last stop', async t => {
  const { deploy, serves, becomes, gone, after } = running({ count: 1 })
  deploy()
  serves('r2@1')
  t.equal(after(() => {}, 3_000) + becomes('r2@1', 'passed'), '-r1@1')
  t.equal(gone('r1@1'), 'watching')
  t.equal(
    after(() => {}),
    'running',
  )
})

t.test('parallelism is followed in both orders', async t => {
  t.equal(running({ count: 5, parallelism: 2 }).deploy(), 'rolling +r2@1 +r2@2')
  const { deploy, serves, becomes, gone } = running({ count: 5, parallelism: 2, stopsEach: true })
  t.equal(deploy(), 'rolling -r1@5 -r1@4')
  t.strictSame([gone('r1@5'), gone('r1@4'), serves('r2@1')], ['+r2@1', '+r2@2', ''])
  t.match(becomes('r2@1', 'passed'), /^-r1@\d$/)
})

t.test('an unreachable machine gets stand-ins, and loses nothing', async t => {
  const lose = ({ scene, after }) => after(() => (scene.view.unreachable = new Set(['m'])))
  await t.test('until it is back', async t => {
    const cluster = running({ count: 4 })
    const { scene, after } = cluster
    t.equal(lose(cluster), '+r1@101 +r1@104')
    const fleetOf = short =>
      scene.view.units.get(unit(short)).options.filter(one => one.section === 'X-Fleet')
    t.match(fleetOf('r1@101'), [{ name: 'MachineID', value: 'n' }, { name: 'Temporary' }])
    t.match(fleetOf('r1@104'), [{ name: 'MachineID', value: 'o' }, { name: 'Temporary' }])
    t.equal(
      after(() => scene.view.unreachable.clear()),
      '-r1@101 -r1@104',
    )
  })
  await t.test('or its instance is healthy elsewhere', async t => {
    const cluster = running()
    lose(cluster)
    cluster.scene.view.units.get(unit('r1@1')).machineID = 'o'
    t.strictSame([cluster.becomes('r1@1', 'starting'), cluster.becomes('r1@1', 'passed')], ['', '-r1@101'])
  })
  await t.test('but none that must not run twice, or would take its room', async t => {
    for (const web of [
      { stopsFirst: 'why' },
      { unit: `${UNIT}MemoryReservation=1M\n` },
      { unit: `[Service]\nRestart=no\n${UNIT}` },
    ])
      t.equal(lose(running(web)), '')
  })
})
