// The arm64 image: its bytes, its boot, an app, what it refuses, an update and a fall back.

import { once } from 'node:events'
import { copyFile, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Cache } from '../../../build/cache/host/cache.ts'
import { sha256File } from '../../../build/host/image.ts'
import { keysFolder } from '../../../build/release/host/keyring.ts'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { registryServer } from '../../../build/vm/registry/host/folder.ts'
import { channelPath } from '../../../update-engine/release/places.ts'
import { NO_MIRROR } from '../../cli/lib/answer.ts'
import { copyCheckout, runOrlop, shareDownloads } from '../../cli/lib/checkout.ts'
import { temporaryFolder } from '../../cli/lib/folder.ts'
import { openLaboratory, ROOT, testImage } from '../lib/image.ts'
import { inOrder } from '../servers/lib/steps.ts'
import { HELLO, Site } from '../updates/site.ts'

const MACHINE = 'core-01'

t.setTimeout(0)

await t.test(
  'a build from nothing but the downloads, elsewhere, has the same bytes',
  { timeout: 0 },
  async t => {
    const here = await testImage({ quick: true, arch: 'arm64' })
    const elsewhere = await temporaryFolder(t, tmpdir(), 'orlop elsewhere ')
    const [checkout, cache] = [join(elsewhere, 'checkout'), join(elsewhere, 'cache')]
    await copyCheckout(ROOT, checkout)
    await shareDownloads((await Cache.open()).root, cache)
    const { stdout, stderr } = await runOrlop({
      checkout,
      words: ['build', '--arch', 'arm64', '--quick', '--quiet', '--json'],
      umask: '077',
      env: {
        ORLOP_CACHE: cache,
        ORLOP_OUT: join(elsewhere, 'out'),
        ORLOP_DEBIAN_MIRROR: NO_MIRROR,
        ORLOP_DEBIAN_SECURITY_MIRROR: NO_MIRROR,
        ORLOP_KEYS: keysFolder(),
        TZ: 'Asia/Kathmandu',
        LC_ALL: 'tr_TR.UTF-8',
      },
    })
    t.equal(stderr, '')
    const [one, two] = await Promise.all(
      [here, JSON.parse(stdout)].map(({ images }) => sha256File(images.raw)),
    )
    t.equal(two, one, `both are ${one}`)
  },
)

await t.test('on an arm64 machine', { timeout: 0 }, async t => {
  await using site = await Site.open([MACHINE], 'arm64')
  const { lab, cluster, releases } = site
  const run = script => lab.script(MACHINE, script)
  const page = async () => (await cluster.visit(HELLO, MACHINE)).body
  await site.offer('0.2.0')
  await site.offer('0.2.1', ['module_blacklist=veth'])
  await releases.of('amd64').offer('0.3.0')
  const built = await lab.orlop.shown('extension', 'build', 'tree', '--json', '--quiet', '--out', lab.folder)
  await site.boot()

  await inOrder(t, {
    'it has booted by UEFI, and runs a container and an app': async t => {
      const facts = 'ls -d /sys/firmware/efi; systemctl is-system-running --wait; docker run busybox uname -m'
      t.match(await run(facts), /^\/sys\/firmware\/efi\nrunning\n(.*\n)*aarch64\n$/)
      t.comment(await site.deployHello())
      t.equal(await page(), 'hello\n')
    },

    'an extension for amd64 is refused': async t => {
      const bytes = await readFile(JSON.parse(built).path, 'base64')
      const said = await run(`echo ${bytes} | base64 -d > /tmp/tree.ext; extensionctl install /tmp/tree.ext`)
      t.match(said, /amd64.*arm64/, said)
      t.equal(await run('find /var/lib -name "tree*" -path "*extension*"'), '')
    },

    'an app or an image for amd64 is refused': async t => {
      const registry = registryServer((await openLaboratory('amd64')).registry)
      await once(registry.listen(0, '127.0.0.1'), 'listening')
      t.teardown(() => registry.close())
      // Docker takes plain HTTP only from the machine itself.
      const relay = `/usr/lib/systemd/systemd-socket-proxyd ${HOST_FROM_GUEST}:${registry.address().port}`
      await run(`systemd-run --socket-property=ListenStream=127.0.0.1:5000 ${relay}`)
      await lab.write({
        'named/compose.yaml': 'services:\n  web: {image: busybox, platform: linux/amd64}\n',
        'image/compose.yaml': 'services:\n  web: {image: "localhost:5000/library/busybox"}\n',
      })
      t.match(await lab.shown('deploy', '--yes', 'named/compose.yaml'), /^1 .*run only linux\/arm64/s)
      t.match(
        await lab.shown('deploy', '--yes', 'image/compose.yaml'),
        /^1 .*busybox is an image for linux\/amd64/s,
      )
      t.notMatch(await lab.said('apps'), /named|image/)
    },

    'a release for amd64 is refused, also under the name of its own': async t => {
      const [own, other] = ['arm64', 'amd64'].map(arch => join(releases.folder, channelPath('stable', arch)))
      await copyFile(own, `${lab.folder}/channel`)
      await copyFile(other, own)
      const said = await run(releases.installScript('0.3.0'))
      await copyFile(`${lab.folder}/channel`, own)
      t.match(said, /is for amd64, and this machine is arm64/, said)
      t.match(JSON.parse(await run('slotctl status --json')), { next: 'a' })
    },

    'it takes a signed update': async t => {
      await site.install(MACHINE, '0.2.0')
      t.match(await site.untilBack(MACHINE, 2), { version: '0.2.0', boots: 2 })
      t.equal(await page(), 'hello\n')
    },

    'it falls back from one whose Docker starts no container': async t => {
      await site.install(MACHINE, '0.2.1')
      t.match(await site.untilBack(MACHINE, 4), { version: '0.2.0', boots: 4 })
      const status = await run('locksmithctl status')
      t.match(status, /^0\.2\.1 .*docker\.service starts no container/m, status)
      t.equal(await page(), 'hello\n')
    },
  })
})
