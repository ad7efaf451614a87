// These tests type docs/production.md in its order, except for `update`. Only the URLs of the bucket and of the alerts
// are their own. The machines get Debian's packages, images and a certificate from the site.

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { findMinio, S3_KEYS, startS3 } from '../../lib/offsite.ts'
import { BUILDER_MIB, rentServers } from '../builder/scene.ts'
import { Readme } from '../lib/readme.ts'
import { Operator } from './lib/operator.ts'
import { eventually } from './lib/steps.ts'

const URL = 'https://shop.example.com/'
const web = { image: 'busybox', init: true, command: 'httpd -f -h /www', volumes: ['www:/www'] }

const minio = await findMinio()
const skip = !minio && 'this host has neither minio nor micromamba'
t.setTimeout(0)

// A command that fails ends the test. Other output than the page's does not, so one run shows all differences.
await t.test('on three servers', { timeout: 0, skip }, async t => {
  const { site, ntfy, ann, servers } = await rentServers(t, [BUILDER_MIB, 1024, 1024])
  const bucket = await startS3(minio, join(ann.user.home, 'offsite'))
  t.teardown(() => bucket.stop())
  const hook = `http://${await site.expose(ntfy.port)}`
  const page = new Readme(ann, 'docs/production.md', {
    'https://s3.example.com': `http://${await site.expose(bucket.port)}`,
    'https://ntfy.example.com': hook,
    // A ping is a GET, which ntfy takes for a message only at this path.
    'https://checks.example.com/shop': `${hook}/ping/publish`,
  })
  const colleague = await Operator.open(site, 'colleague')
  await ann.write({
    'compose.yaml': JSON.stringify({ name: 'shop', services: { web }, volumes: { www: {} } }),
    'colleague.pub': `${colleague.user.publicKey}\n`,
  })
  Object.assign(ann.env, S3_KEYS)
  const on = (server, command) => ann.ssh(`core@${server.address}`, command)
  const served = async server => {
    const isServed = async () => (await site.visit(URL, server)).body === 'sold\n'
    await eventually(`HTTPS on ${server.name}`, isServed).catch(async error => {
      // The journal ends with the machine.
      const journal = "sudo journalctl -b -u appd -u ingress -u 'orlop-extension@*'"
      t.comment(await on(server, journal).catch(String))
      throw error
    })
  }
  const healthy = () => eventually('a healthy cluster', async () => (await ann.type(['status'])).status === 0)

  t.comment('create the cluster')
  await page.type(t, 'create')
  // The site has no way to Let's Encrypt.
  await ann.said('fleetctl', 'deploy', '--yes', '--acme', (await site.authority(() => servers[0])).url)
  await ann.said('fleetctl', 'exec', '-T', 'shop', 'web', 'sh', '-c', 'echo sold > /www/index.html; sync')
  for (const server of servers) await served(server)

  t.comment('backups and alerts')
  for (const words of ['backups --to', 'alerts --to', 'status']) await page.type(t, words)
  for (const topic of ['shop', 'ping']) t.not((await ntfy.messages(topic)).length, 0, topic)

  t.comment('colleagues')
  for (const words of ['cat', 'apply']) await page.type(t, words)
  t.equal(await colleague.ssh(`core@${servers[2].address}`, 'hostname'), 'core-03')

  // builder/memory.test.ts types this one. From an empty cache it would take most of an hour.
  page.next('update')

  t.comment('the home dies, and is replaced')
  const [{ home }] = JSON.parse(await on(servers[0], 'fleetctl backups --json || :')).apps
  if (home.name !== 'core-02') await ann.said('fleetctl', 'move', '--yes', 'shop', 'core-02')
  await ann.said('fleetctl', 'backup', '--yes', 'shop')
  await servers[1].powerOff()
  const fourth = await site.rent({ key: ann.user.publicKey })
  await eventually('the alert', async () =>
    (await ntfy.messages('shop')).some(({ message }) => message.includes('fleetctl restore shop')),
  )
  await page.type(t, 'restore', { anyMachine: true })
  await served(servers[0])
  await page.type(t, 'remove')
  await fourth.untilLogin()
  await page.type(t, 'add')
  await served(fourth)
  await healthy()

  t.comment('a disc')
  await page.type(t, 'iso')
  t.match((await readdir(join(ann.folder, 'out'))).join(), /\.iso\b/)
  t.strictSame(page.left, [], 'every other command of the page was typed')
})
