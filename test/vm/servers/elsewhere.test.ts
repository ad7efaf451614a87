// A computer that cannot build, such as a Mac, has a server build under its old system.

import { join } from 'node:path'
import t from 'tap'
import { namesIn } from '#lib/host/files.ts'
import { buildOnServers } from './lib/mirror.ts'
import { installPackage, NO_BUILDER, Operator, openSite } from './lib/operator.ts'

t.setTimeout(0)

await t.test('with the local builder switched off', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  const server = await site.rent({ key: ann.user.publicKey, memoryMib: 2048, cpus: 2 })
  await buildOnServers(t, site, ann)
  await server.untilLogin()
  t.match(
    await ann.said('create', server.dest, '--quick', ...NO_BUILDER),
    /core-01: Composing the disk.*core-01: fetching the parts/s,
  )
  t.match(await ann.said('status'), /core-01 +203\.0\.113\.11 +healthy +member/)
  const debs = await namesIn(join(ann.env.ORLOP_CACHE, 'debs'))
  t.equal(debs.length, 1, 'this computer has built nothing, and has only libatomic1')
})
