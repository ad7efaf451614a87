import t from 'tap'
import { isMissed } from '../tables.ts'
import { type FleetCase, fleetGoals, formatFleet } from './report.ts'

const machine = {
  cpu: 'a processor',
  cores: 2,
  memoryMiB: 1024,
  kernel: '6.1',
  accelerator: 'tcg',
  node: '24.0.0',
  loadBefore: 0.1,
}
const LARGE: FleetCase = {
  machines: 1000,
  units: 10_000,
  scheduleSeconds: 0.0544,
  reactSeconds: 0.042,
  placeThroughEtcdSeconds: 2.04,
  reactThroughEtcdSeconds: 0.31,
  idleOpsPerMachinePerMinute: 6.84,
  idleOpsOfLeaderPerMinute: 35.1,
  idleOpsWithTenthOfUnits: 34.9,
  heartbeatsPerMachinePerMinute: 79,
  rssMiB: 200,
}

t.test('the tables', t => {
  const cluster = { machines: 3, units: 100, submittedSeconds: 1, launchedSeconds: 12.34, activeSeconds: 15 }
  const text = formatFleet({ cases: [LARGE], cluster, machine })
  t.match(text, '\n| 1000 | 10000 | 54 ms | 2.0 s | 42 ms | 0.3 s | 200 MiB |\n')
  t.match(text, '\n| 1000 | 6.8 | 35.1 | 34.9 | 79 |\n')
  t.match(
    text,
    '100 units on 3 virtual machines, from `fleetctl start`: submitted after 1.0 s, launched after 12.3 s',
  )
  t.match(text, 'guests under TCG')
  t.notMatch(formatFleet({ cases: [LARGE], machine }), 'virtual machines')
  t.end()
})

t.test('goals', t => {
  const missed = (change: Partial<FleetCase>) =>
    fleetGoals({ cases: [{ ...LARGE, ...change }], machine })
      .filter(isMissed)
      .map(([what]) => what.replace('1000 machines, ', ''))
  t.strictSame(missed({}), [])
  t.strictSame(missed({ scheduleSeconds: 10.1 }), ['placing all, s'])
  t.strictSame(missed({ idleOpsPerMachinePerMinute: 80, idleOpsWithTenthOfUnits: 80 }), [
    'idle requests a minute',
  ])
  t.strictSame(missed({ idleOpsOfLeaderPerMinute: 37 }), ['their growth with ten times the units'])
  // With few machines and many units the original's heartbeats are too lax a limit.
  const busy = {
    heartbeatsPerMachinePerMinute: 25_000,
    idleOpsOfLeaderPerMinute: 101,
    idleOpsWithTenthOfUnits: 101,
  }
  t.strictSame(missed(busy), ['idle requests a minute'])
  t.end()
})
