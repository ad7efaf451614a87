import { mkdir, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { get } from 'node:http'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { whyRefused } from '../guard.ts'
import { Installed } from './installed.ts'
import { readMachines } from './read.ts'
import { openSecret } from './secret.ts'
import { type BootOptions, startBootServer } from './server.ts'

const MACHINES = `machines:
  - {mac: 52:54:00:00:00:01, hostname: core-01, user_data: sub/user-data, vars: {rack: a3}}
  - {mac: 52:54:00:00:00:02, boot: install, disk: smallest}
`
const USER_DATA = '#cloud-config\nhostname: {{hostname}}\ncoreos:\n  fleet:\n    metadata: rack={{rack}}\n'

async function folderOf(t: Test, machines: string, userData: string): Promise<string> {
  const folder = t.testdir({ 'machines.yml': machines, sub: { 'user-data': userData } })
  await mkdir(join(folder, 'out'))
  await writeFile(join(folder, 'out/orlop-1.2.3.vmlinuz'), 'kernel')
  return folder
}

async function start(t: Test, folder: string, names: string[] = [], secret?: BootOptions['secret']) {
  const log: string[] = []
  const server = await startBootServer({
    host: '127.0.0.1',
    port: 0,
    image: 'orlop-1.2.3',
    files: [join(folder, 'out/orlop-1.2.3.vmlinuz')],
    names,
    secret,
    machines: await readMachines(join(folder, 'machines.yml'), line => log.push(line)),
    installed: await Installed.open(join(folder, 'state/installed')),
    log: line => log.push(line),
  })
  t.teardown(() => server.close())
  const ask = async (path: string, init?: RequestInit) => {
    const answer = await fetch(`${server.url}${path}`, init)
    return { status: answer.status, text: await answer.text() }
  }
  return { log, ask, server }
}

t.test('a machine gets its script, its files and its configuration', async t => {
  const { log, ask, server } = await start(t, await folderOf(t, MACHINES, USER_DATA))
  const base = server.url
  t.match((await ask('/boot.ipxe')).text, `chain --replace ${base}/boot.ipxe?mac=\${netX/mac:hexhyp}`)
  t.match((await ask('/boot.ipxe?mac=52-54-00-00-00-01')).text, `kernel ${base}/files/orlop-1.2.3.vmlinuz `)
  t.strictSame(await ask('/files/orlop-1.2.3.vmlinuz', { headers: { Range: 'bytes=1-2' } }), {
    status: 206,
    text: 'er',
  })
  t.strictSame(await ask('/user-data?mac=52-54-00-00-00-01'), {
    status: 200,
    text: '#cloud-config\nhostname: core-01\ncoreos:\n  fleet:\n    metadata: rack=a3\n',
  })
  t.equal((await ask('/user-data?mac=52-54-00-00-00-02')).status, 404)
  t.equal((await ask('/boot.ipxe?mac=52-54-00-00-00-03')).status, 404)
  t.match(log.at(-1), '52-54-00-00-00-03 at 127.0.0.1 is not in machines.yml')
})

t.test('<secret> is made once, and a new one needs no restart', async t => {
  const userData = (secret: string) => `#cloud-config\ncoreos:\n  mesh:\n    secret: "${secret}"\n`
  const folder = await folderOf(t, MACHINES, userData('<secret>'))
  const path = join(folder, 'state/secret')
  t.equal((await readMachines(join(folder, 'machines.yml'), t.fail)).needsSecret, true)
  await openSecret(path)
  const made = (await readFile(path, 'utf8')).trim()
  t.equal((await stat(path)).mode & 0o777, 0o600)
  const { ask, log } = await start(t, folder, [], await openSecret(path))
  const fetched = () => ask('/user-data?mac=52-54-00-00-00-01')
  t.strictSame(await fetched(), { status: 200, text: userData(made) })
  const changed = 'c'.repeat(64)
  await writeFile(path, `${changed}\r\n`)
  t.strictSame(await fetched(), { status: 200, text: userData(changed) })

  await writeFile(path, changed.slice(1))
  t.equal((await fetched()).status, 500)
  await t.rejects(openSecret(path), { message: /state\/secret: invalid secret/ })
  await rm(path)
  t.equal((await fetched()).status, 500, 'a lost file founds no second cluster')
  t.notMatch(log.join(), /[0-9a-f]{32}/)
})

t.test('who is installed starts from disk, after a restart of the server too', async t => {
  const folder = await folderOf(t, MACHINES, USER_DATA)
  const { ask } = await start(t, folder)
  const script = '/boot.ipxe?mac=52-54-00-00-00-02'
  t.match((await ask(script)).text, 'coreos.inst.install_dev=smallest')
  t.equal((await ask('/installed?mac=52-54-00-00-00-02', { method: 'POST' })).status, 200)
  t.equal((await ask('/installed?mac=52-54-00-00-00-02', { method: 'POST' })).status, 200, 'again')
  t.equal((await ask('/installed?mac=52-54-00-00-00-01', { method: 'POST' })).status, 409)
  t.match((await ask(script)).text, 'sanboot')
  const again = await start(t, folder)
  t.match((await again.ask(script)).text, 'sanboot')
  t.strictSame(await readdir(join(folder, 'state/installed')), ['52-54-00-00-00-02'])
  await rm(join(folder, 'state/installed/52-54-00-00-00-02'))
  t.match((await again.ask(script)).text, 'coreos.inst.install_dev=smallest', 'once more')
})

t.test('user-data is checked before anything is served', async t => {
  const read = async (folder: string) => await readMachines(join(folder, 'machines.yml'), () => undefined)
  const bad = await folderOf(t, MACHINES, USER_DATA.replace('{{hostname}}', '"{{hostname}}'))
  await t.rejects(read(bad), { name: 'UserError', message: /sub\/user-data:\d: / })
  await t.rejects(read(await folderOf(t, MACHINES, '{{row}}')), {
    message: /sub\/user-data:1: \{\{row}} has no/,
  })
  const out = await folderOf(t, MACHINES.replace('sub/user-data', '../secret'), USER_DATA)
  await writeFile(join(out, '../secret'), 'a')
  t.teardown(() => rm(join(out, '../secret')))
  await t.rejects(read(out), { message: /machines\.yml:2: user_data: \.\.\/secret is outside/ })
  const linked = await folderOf(t, MACHINES.replace('sub/user-data', 'link'), USER_DATA)
  await symlink('/etc/hostname', join(linked, 'link'))
  await t.rejects(read(linked), { message: /link is outside/ })
  const looped = await folderOf(t, MACHINES.replace('sub/user-data', 'loop'), USER_DATA)
  await symlink('loop', join(looped, 'loop'))
  await t.rejects(read(looped), { message: /loop cannot be read \(ELOOP\)$/ })
  await t.rejects(read(await folderOf(t, MACHINES.replace('sub/', ''), USER_DATA)), {
    message: /does not exist$/,
  })
})

t.test('user-data is logged when it is fetched, and not served after the installation', async t => {
  const machines = MACHINES.replace(
    'smallest',
    'smallest, hostname: b, user_data: sub/user-data, vars: {rack: b}',
  )
  const { ask, log } = await start(t, await folderOf(t, machines, USER_DATA))
  const query = '?mac=52-54-00-00-00-02'
  t.equal((await ask(`/user-data${query}`)).status, 200)
  t.equal(log.at(-1), 'b (52-54-00-00-00-02 at 127.0.0.1) fetches its user-data')
  await ask(`/installed${query}`, { method: 'POST' })
  t.equal((await ask(`/user-data${query}`)).status, 410)
  t.match(log.at(-1), 'is refused its user-data')
})

t.test('web pages reach nothing', async t => {
  const folder = await folderOf(t, MACHINES, USER_DATA)
  const { ask, server, log } = await start(t, folder, ['boot.test'])
  const statusAs = (host: string): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const url = `${server.url}/user-data?mac=52-54-00-00-00-01`
      get(url, { headers: { host } }, answer => resolve(answer.resume().statusCode)).on('error', reject)
    })
  for (const host of ['localhost:80', '10.0.2.2:8080', '[::1]:80', 'Boot.test:80'])
    t.equal(await statusAs(host), 200, host)
  for (const host of ['other.test', '127.0.0.1.other.test:80']) t.equal(await statusAs(host), 403, host)
  t.match(log.at(-1), 'sent Host: 127.0.0.1.other.test:80: unknown host name')
  const posted = await ask('/installed?mac=52-54-00-00-00-02', {
    method: 'POST',
    headers: { origin: 'http://other.test' },
  })
  t.equal(posted.status, 403)
  t.strictSame(await readdir(join(folder, 'state/installed')), [])
  const sender = { host: 'other.test', origin: undefined }
  t.match(whyRefused(sender, '127.0.0.1', []), 'unknown host name')
  t.equal(whyRefused(sender, '10.0.0.2', []), undefined, 'in a network, machines may use any name')
  t.match(whyRefused(sender, '10.0.0.2', ['boot.test']), 'unknown host name')
})

t.test('a failure in a handler is a 500, and the server goes on', async t => {
  const folder = await folderOf(t, MACHINES, USER_DATA)
  const { ask, log } = await start(t, folder)
  await rm(join(folder, 'state'), { recursive: true })
  t.equal((await ask('/installed?mac=52-54-00-00-00-02', { method: 'POST' })).status, 500)
  t.match(log.at(-1), /^POST \/installed\S+ failed: .*state\/installed.*ENOENT/)
  t.equal((await ask('/boot.ipxe')).status, 200)
})

t.test('a warning is given once for all machines, and an error names its machine', async t => {
  const entries = [1, 2, 3].map(
    n => `  - {mac: 52540000000${n}, user_data: sub/user-data, vars: {a: a${n}}}\n`,
  )
  const machines = `machines:\n${entries.join('')}`
  const { log } = await start(
    t,
    await folderOf(t, machines, '#cloud-config\nhostname: {{a}}\ncolour: {{a}}\n'),
  )
  t.equal(log.length, 1)
  t.match(log[0], /^warning: \S+user-data:3: .*colour.* \(3 times\)$/)
  const folder = await folderOf(t, machines.replace('a: a2', 'b: a2'), '#cloud-config\nhostname: {{a}}\n')
  await t.rejects(start(t, folder), { hint: /the machine is in \S+machines\.yml:3$/ })
  await t.rejects(
    readMachines(folder, () => undefined),
    { message: `${folder} is a directory` },
  )
})
