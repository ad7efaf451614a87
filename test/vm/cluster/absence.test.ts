// Members are suspended, partitioned or given a new disk. The others keep working, and the absent member catches up.

import t from 'tap'
import { afterReplacement, beforeReplacement } from '../fleet/replaced.ts'
import { keptCluster } from '../lib/kept.ts'

t.setTimeout(0)
const { orlop, openFleet, image } = await keptCluster(t)
const asked = (name: string, command: string) => orlop.run('ssh', name, '--', command)

t.test('one that is held is missed by nobody, and catches up', async t => {
  await orlop.shown('suspend', 'core-01')
  await orlop.until(
    'a write without core-01',
    async () => (await asked('core-02', 'etcdctl set /while held')).status === 0,
  )
  t.match(await orlop.said('core-03', 'etcdctl get /while'), 'held')
  await orlop.shown('resume', 'core-01')
  await orlop.until('core-01 to catch up', async () =>
    (await asked('core-01', 'etcdctl get /while')).text.includes('held'),
  )
})

t.test('the smaller side of a partition refuses writes, the larger one goes on', async t => {
  t.match(await orlop.shown('network'), /core-01 +connected/)
  await orlop.shown('network', 'partition', 'core-01', '--', 'core-02', 'core-03')
  await orlop.until(
    'a write of the larger side',
    async () => (await asked('core-02', 'etcdctl set /side larger')).status === 0,
  )
  const { status } = await asked('core-01', 'etcdctl --total-timeout 10s set /minority smaller')
  t.not(status, 0, 'nobody acknowledges what could be lost')
  t.match(await orlop.said('core-03', 'etcdctl get /side'), 'larger')
  await orlop.shown('network', 'heal')
  await orlop.until('core-01 to see what happened', async () =>
    (await asked('core-01', 'etcdctl get /side')).text.includes('larger'),
  )
})

t.test('a new disk for one of them: TestDynamicClusterMemberReboot', async t => {
  const fleet = await openFleet()
  const places = await beforeReplacement(fleet)
  await fleet.close()
  await orlop.shown('destroy', 'core-02', '--force')
  await orlop.shown('up', 'core-02', '--image', image)
  await orlop.until('three healthy members', async () => {
    const { text } = await asked('core-01', 'etcdctl cluster-health')
    return text.includes('cluster is healthy') && (text.match(/is healthy: got healthy/g) ?? []).length === 3
  })
  t.match(await orlop.said('core-02', 'etcdctl get /side'), 'larger')
  const after = await openFleet()
  t.teardown(() => after.close())
  await afterReplacement(t, after, places)
})
