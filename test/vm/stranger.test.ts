// The first `npm start` on a host that is not Debian, after a locked package has left the mirrors. The root folder can
// resolve no name: Debian's default servers are reached through a proxy on 127.0.0.1, which stands in for them.

import { spawn } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { canMount, runOrlop } from '../cli/lib/checkout.ts'
import { BareRoot, CLONE, HOME } from './lib/bare.ts'
import { ROOT } from './lib/image.ts'
import { keepMachines } from './lib/keeper.ts'

const GONE = 'libssl3t64'
const COMMIT = 'git add -A && git -c user.name=test -c user.email=test@example.org commit -qm state'
const UBUNTU_AND_VENDOR = `deb http://mirror.example/ubuntu noble main
deb [signed-by=/usr/share/keyrings/vendor.gpg] http://vendor.example/debian stable main
`
/** Settings that would stop a tool that read them, or change what it makes. */
const FOREIGN_SETTINGS = {
  '/etc/mtools.conf': 'MTOOLS_NO_VFAT=1\nMTOOLS_NAME_NUMERIC_TAIL=0\nDEFAULT_CODEPAGE=1\n',
  '/etc/mke2fs.conf': '[broken\n',
  '/etc/e2fsck.conf': '[broken\n',
  '/etc/depmod.d/host.conf': 'exclude fs drivers net\n',
  '/etc/qemu/qemu.conf': 'broken\n',
  '/usr/lib/ssl/openssl.cnf': 'config_diagnostics = 1\nopenssl_conf = absent\n',
}

t.setTimeout(0)
if (!(await canMount())) {
  t.plan(0, 'this user may not make a mount namespace')
  process.exit(0)
}

const folder = await mkdtemp(join(tmpdir(), 'orlop-bare-'))
const root = await BareRoot.make(folder)
const keeper = keepMachines(join(folder, HOME, '.local/state/orlop'))
const mocks = spawn(process.execPath, [join(ROOT, 'test/lib/deb/forward.ts'), GONE])
t.teardown(async () => {
  mocks.kill()
  await keeper.end()
  await rm(folder, { recursive: true, force: true })
})
let asked = ''
mocks.stderr.on('data', chunk => {
  asked += chunk
})
const offered: Record<string, string> = {}
for await (const line of createInterface({ input: mocks.stdout })) {
  for (const [, name, value] of line.matchAll(/(\w+)=(\S+)/g)) offered[name] = value
  if (offered.http_proxy) break
}
const { http_proxy, no_proxy, ORLOP_DEBIAN_SNAPSHOT } = offered

async function shown(t, line, variables = {}) {
  const { code, stdout, stderr } = await root.run(line, {
    ORLOP_DEBIAN_SNAPSHOT: 'off',
    http_proxy,
    no_proxy,
    ...variables,
  })
  t.comment(`$ ${line}\n${stderr}${stdout}`)
  if (code !== 0) throw new Error(`${line} ended with ${code}:\n${stderr}${stdout}`)
  return stderr + stdout
}

async function start(t, variables = {}) {
  const text = await shown(t, 'npm start -- --instances 1', variables)
  t.match(text, 'cluster is healthy')
  t.notMatch(text, 'No such file', 'the test of KVM needs no folder of the host')
  t.match(
    await shown(t, 'npm run -s orlop -- ssh -- docker run busybox /bin/echo hello world'),
    /^hello world/m,
  )
  t.equal(await shown(t, 'git status --porcelain'), '', 'no tracked file changed')
  await shown(t, 'npm run -s orlop -- destroy --force')
  return text
}

t.test('a root without /etc, and the snapshot service has the package', async t => {
  t.equal(
    await shown(t, 'echo /* /bin/* /usr/bin/*'),
    '/bin /dev /home /lib64 /proc /tmp /usr /bin/sh /usr/bin/git /usr/bin/node /usr/bin/npm\n',
  )
  await shown(t, `git init -q --template= -b main && ${COMMIT}`)
  t.match(await start(t, { ORLOP_DEBIAN_SNAPSHOT }), 'from the snapshot service: 1 package')
  t.match(asked, new RegExp(`^snapshot: .*${GONE}`, 'm'))
})

t.test('settings of the host do not change the image', async t => {
  for (const [path, text] of Object.entries(FOREIGN_SETTINGS)) root.write(path, text)
  for (const made of ['.cache/orlop/kernel-index', '.cache/orlop/kernel-modules', 'orlop/out'])
    rmSync(join(folder, HOME, made), { recursive: true })
  const there = JSON.parse(await shown(t, 'npm run -s orlop -- build --quick --quiet --json'))
  await shown(t, `npm run -s orlop -- verify ${there.images.raw}`)
  const out = join(folder, 'tmp/ours')
  // An image holds its builder's public keys.
  const env = { ORLOP_OUT: out, ORLOP_KEYS: join(folder, HOME, '.config/orlop/keys') }
  const here = await runOrlop({ checkout: ROOT, words: ['build', '--quick', '--json'], env })
  const ours = JSON.parse(here.stdout).images.raw
  const compare = spawn('cmp', [ours, join(folder, there.images.raw)])
  t.equal(await new Promise(resolve => compare.on('exit', resolve)), 0, 'the same bytes as on this host')
})

t.test('sources of Ubuntu and a vendor, and no snapshot service', async t => {
  root.write('/etc/apt/sources.list', UBUNTU_AND_VENDOR)
  // The lock of a clone that is some months old: it names a version that no mirror has.
  const path = `${CLONE}/image/packages.lock.json`
  const lock = readFileSync(join(folder, path), 'utf8')
  const { version, sha256 } = JSON.parse(lock).packages.find(({ name }) => name === GONE)
  const older = line => line.replaceAll(version, `${version}~old`).replace(sha256, '0'.repeat(64))
  root.write(path, lock.replace(new RegExp(`^.*"name":"${GONE}".*$`, 'm'), older))
  await shown(t, COMMIT)

  const release = await root.run('npm run -s build', { ORLOP_DEBIAN_SNAPSHOT: 'off', http_proxy, no_proxy })
  t.comment(`$ npm run build\n${release.stderr}`)
  t.equal(release.code, 1, 'a build for release stops')
  t.match(release.stderr, new RegExp(`${GONE}.*left the mirror`))

  const text = await start(t)
  t.equal(text.split('\n').filter(line => line.includes('refreshed lock')).length, 1, 'one line says so')
  t.notMatch(asked, /\.example\/.*pool/, 'no package was asked of Ubuntu or the vendor')
})
