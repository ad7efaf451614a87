// These tests type the build commands of the pages about the ways in, exactly as they stand there.

import { execFile } from 'node:child_process'
import { access, mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { copyCheckout } from '../cli/lib/checkout.ts'
import { typed } from '../lib/manual.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const run = promisify(execFile)
// The keys of whoever runs this stay as they are; packages are taken from his cache.
const HOME = await mkdtemp(join(tmpdir(), 'orlop-pages-'))
t.teardown(() => rm(HOME, { recursive: true, force: true }))
// The commands write to out/, where other tests have their image and the user has releases.
const ROOT = join(HOME, 'orlop')
await copyCheckout(resolve(import.meta.dirname, '../..'), ROOT)
const env = {
  ...process.env,
  HOME,
  ORLOP_PASSPHRASE: 'correct horse battery',
  ORLOP_KEYS: undefined,
  XDG_CONFIG_HOME: undefined,
  ORLOP_OUT: undefined,
  XDG_CACHE_HOME: process.env.XDG_CACHE_HOME || join(homedir(), '.cache'),
}
/** Types a line in the checkout. */
const type = async line => (await run('sh', ['-c', line], { cwd: ROOT, env, maxBuffer: 1 << 26 })).stdout
const version = '0.1.0'

for (const [line, file] of [
  [typed('vagrant.md', 'npm run orlop -- build --format ova'), 'VERSION.ova'],
  [typed('pxe.md', 'npm run orlop -- build --format pxe'), 'VERSION.initrd'],
  [typed('install.md', 'npm run orlop -- build --format iso'), 'VERSION.iso'],
  [typed('variants.md', 'npm run orlop -- build --variant minimal'), 'minimal-VERSION.raw'],
])
  t.test(line, async t => {
    await type(line)
    await access(join(ROOT, 'out', `orlop-${file.replace('VERSION', version)}`))
    t.pass(`makes orlop-${file}`)
  })

t.test('an image with its configuration', async t => {
  await type("printf '#cloud-config\\nhostname: one\\n' > cluster.yml")
  const said = await type(typed('install.md', 'npm run orlop -- build --format qcow2 --user-data'))
  t.match(said, `/out/configured/orlop-${version}-with-cluster.qcow2\n`)
  t.notMatch(said, `/out/orlop-${version}.raw`, 'the plain image is not offered')
})

t.test('boxes, for oneself and for others', async t => {
  await type(typed('vagrant.md', 'npm run orlop -- build --format vagrant'))
  const box = pathToFileURL(join(ROOT, 'out/vagrant/orlop-libvirt.box'))
  t.match(await type('cat out/vagrant/orlop.json'), `"${box}"`)
  await type(typed('vagrant.md', 'npm run orlop -- build --format vagrant --url'))
  const catalogue = await type('cat out/vagrant/orlop.json')
  t.match(catalogue, '"https://boxes.example.org/orlop/orlop-libvirt.box"')
})

t.test('an image and a release that their owner has signed', async t => {
  await type(typed('secure-boot.md', 'npm run orlop -- keys secure-boot'))
  await type(typed('secure-boot.md', 'npm run orlop -- build --secure-boot'))
  t.match(await type(typed('secure-boot.md', 'npm run orlop -- release --version')), '1.5.0')
})

t.test('a channel of its own for a variant', async t => {
  t.match(await type(typed('variants.md', 'npm run orlop -- release --variant minimal')), '1.5.0')
})
