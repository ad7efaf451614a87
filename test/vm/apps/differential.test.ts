// The same projects by `docker compose up` and by `fleetctl deploy`, on one machine (docs/apps-compose.md, "Differences").
// networks.test.ts runs those with networks on three machines, and hooks.test.ts those with hooks.

import t from 'tap'
import { SERVICE_KEYS } from '#lib/apps/translate/service-keys.ts'
import { keptSingle } from '../lib/kept.ts'
import { HOOK_PROJECTS } from './differential/hooks.ts'
import { muslFiles } from './differential/musl.ts'
import { FIREWALL_ON, NETWORK_PROJECTS, underCompose } from './differential/networks.ts'
import { PROJECTS } from './differential/projects.ts'
import { removing, writing } from './differential/shell.ts'
import { CHECKED, compare, MACHINE, openSide } from './differential/sides.ts'
import { Lab } from './lab.ts'

const REFUSED_KEYS = ['gpus', 'volumes_from']
/** Lanes run side by side, since much of a project's time is waiting. The projects of a group run together. */
const LANES = [
  [['start'], ['front', 'blog'], ['image'], ['pair']],
  [['health'], ['settings'], ['files'], ['names']],
]
const FIRST = 'ends'

async function run(lab, side) {
  const { seen, plans, group } = openSide(lab, side, PROJECTS)
  // Compose's build has taken a name that the registry has too.
  await lab.script(
    MACHINE,
    'rm -rf /run/trace; mkdir /run/trace; docker rmi busybox:shop; docker network prune -f',
  )
  await group([FIRST])
  await Promise.all(
    LANES.map(async lane => {
      for (const names of lane) await group(names)
    }),
  )
  return { seen, plans }
}

t.setTimeout(0)
await t.test('Compose and the cluster', { timeout: 0 }, async t => {
  const services = Object.values({ ...PROJECTS, ...HOOK_PROJECTS }).flatMap(({ services }) =>
    Object.values(services),
  )
  const unused = Object.keys(SERVICE_KEYS).filter(key => !services.some(service => key in service))
  t.strictSame(unused, REFUSED_KEYS, 'each key that is not refused is in some project')
  t.strictSame([...LANES.flat(2), FIRST].sort(), Object.keys(PROJECTS).sort(), 'each project runs')

  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  await orlop.shown('extension', 'install', 'compose', 'ingress')
  await lab.script(MACHINE, `${writing('/run/musl', await muslFiles(), 755)}mount -o remount,exec /run`)
  const compose = await run(lab, 'compose')
  await lab.script(
    MACHINE,
    removing(
      'compose',
      Object.keys(PROJECTS).filter(name => !CHECKED.includes(name)),
    ),
  )
  const cluster = await run(lab, 'cluster')
  await compare(t, compose, cluster)
})

await t.test('networks, with the firewall on', { timeout: 0 }, async t => {
  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  await orlop.shown('extension', 'install', 'compose')
  await lab.script(MACHINE, FIREWALL_ON)
  const names = Object.keys(NETWORK_PROJECTS)
  const [compose, cluster] = ['compose', 'cluster'].map(side => openSide(lab, side, NETWORK_PROJECTS))
  await compose.group(names)
  await lab.script(MACHINE, removing('compose', names))
  await cluster.group(names)
  const observed = [...compose.seen].filter(([what]) => !what.endsWith('status of the start'))
  t.strictSame(
    Object.fromEntries(observed),
    underCompose(),
    'what networks.test.ts expects is true of Compose',
  )
  await compare(t, compose, cluster)
})
