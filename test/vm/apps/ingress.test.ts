import t from 'tap'
import { INGRESS_STEPS } from './ingress.ts'
import { PublicCluster } from './public.ts'

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using cluster = await PublicCluster.open()
  await cluster.start({ buildsFrom: 'busybox' })
  for (const [name, step] of INGRESS_STEPS)
    if (t.passing()) await t.test(name, { timeout: 0 }, t => step(t, cluster))
})
