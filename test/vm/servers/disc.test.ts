// A server without a system to jump from starts from the disc of `orlop cluster iso`.

import { join } from 'node:path'
import t from 'tap'
import { Operator, openSite } from './lib/operator.ts'

t.setTimeout(0)

await t.test('a blank server becomes a cluster from the disc', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  ann.env.ORLOP_OUT = join(ann.folder, 'out')
  const said = await ann.said('iso', '--quick', '--ssh-key', join(ann.user.home, '.ssh/id_ed25519.pub'))
  const server = await site.rent({ key: ann.user.publicKey, disc: /^\/\S+\.iso$/m.exec(said)[0] })
  await server.untilLogin()
  const created = await ann.said('create', `core@${server.address}`)
  t.match(created, /runs the disc.*ERASES vda, 8\.6 GB, serial server-1-disk0, empty.*Variant: metal/s)
  t.notMatch(created, /from memory|Building/)
  t.match(await ann.said('status'), /core-01 +203\.0\.113\.11 +healthy +member/)
  await ann.write({ ssh_config: await ann.said('ssh-config') })
  t.equal(await ann.ssh(['-F', join(ann.folder, 'ssh_config'), 'core-01'], 'hostname'), 'core-01')
  t.match(await ann.type(['ssh', 'core-01', 'exit', '7']), { status: 7 })
})
