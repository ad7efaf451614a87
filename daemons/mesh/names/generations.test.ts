import t from 'tap'
import { parseContainers } from './docker.ts'
import { withoutFormerHomes } from './generations.ts'
import { reportOf } from './local.ts'
import { decodeReport } from './report.ts'

/** A machine with one container, as another reads it from the poll. */
function machine(number: number, generation?: string, { network = 'shop', isUp = true } = {}) {
  const [block, subnet] = [`10.184.${8 * number}.0/21`, `10.184.${8 * number}.0/24`]
  const containers = parseContainers([
    {
      Id: `${number}`.repeat(64),
      State: 'running',
      Labels: { 'orlop.name': 'db.shop', 'orlop.generation': generation },
      NetworkSettings: { Networks: { [network]: { IPAddress: `10.184.${8 * number}.2` } } },
    },
  ])
  const { report } = reportOf({
    containers,
    networks: [{ name: network, subnet }],
    block,
    drained: new Set(),
    active: '',
  })
  return { isUp, report: decodeReport(JSON.parse(JSON.stringify(report))) }
}
const states = (...machines) => withoutFormerHomes(machines).map(({ report }) => report.instances[0].state)

t.test('the container of a former home is drained while that of a newer one is reachable', async t => {
  t.strictSame(states(machine(1, '0'), machine(2, '1')), ['drained', 'healthy'])
  t.strictSame(states(machine(1, '10'), machine(2, '9')), ['healthy', 'drained'])
})

t.test('nothing else is', async t => {
  for (const [name, other] of Object.entries({
    'the same generation': machine(2, '1'),
    'a machine that is down': machine(2, '5', { isUp: false }),
    'a stranger that has taken the name': machine(2, '5', { network: 'bridge' }),
    'an instance that is on no home': machine(2),
    'an invalid label': machine(2, '1e9'),
  }))
    t.strictSame(states(machine(1, '1'), other), ['healthy', 'healthy'], name)
})
