// Commands that need no image. A process that only waits stands for a machine's QEMU.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../cache/host/cache.ts'
import { root } from '../../place.ts'
import { identify } from '../../vm/machine/host/identity.ts'
import { formatRecord } from '../../vm/machine/record.ts'
import type { Check } from '../checks.ts'
import { parseCommandLine } from '../command.ts'
import { keepCacheBound } from './cache.ts'
import { COMMANDS } from './commands.ts'

async function orlop(name: string, ...words: string[]) {
  const command = COMMANDS.find(one => one.name === name)!
  const lines: string[] = []
  const notes: string[] = []
  const status = await command.run(parseCommandLine(command, words), {
    root,
    out: join(process.env.ORLOP_HOME!, 'out'),
    print: line => void lines.push(line),
    progress: { ...silent, note: line => void notes.push(line) },
    signal: new AbortController().signal,
    interactive: false,
  })
  return { status, lines, notes }
}

function useHome(t: Test, files: Record<string, string | Buffer> = {}): string {
  const home = t.testdir(files)
  Object.assign(process.env, { ORLOP_HOME: home, ORLOP_CACHE: join(home, 'cache') })
  return home
}

async function startMachine(t: Test, home: string, name: string) {
  const child = spawn('/bin/sh', ['-c', 'read -r line'], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  t.teardown(() => void child.kill('SIGKILL'))
  const folder = join(home, 'machines', name)
  await mkdir(folder, { recursive: true })
  const record = formatRecord({
    version: 1,
    name,
    memoryMiB: 1024,
    cpus: 1,
    firmware: 'bios',
    diskBus: 'virtio',
    networkCard: 'virtio',
    image: 'own',
    sshPort: 4022,
    process: (await identify(child.pid!))!,
  })
  await writeFile(join(folder, 'machine.json'), record)
  return { folder, ended: once(child, 'exit') }
}

t.test('ssh-config, up --json and destroy', async t => {
  const home = useHome(t)
  const { folder, ended } = await startMachine(t, home, 'one')
  const { lines } = await orlop('ssh-config')
  t.match(
    lines[0],
    `Host one\n  HostName 127.0.0.1\n  Port 4022\n  User core\n  IdentityFile "${folder}/id_ed25519"\n`,
  )

  const up = await orlop('up', 'one', '--json', '--memory', '512')
  t.match(JSON.parse(up.lines.join('\n')), { machines: [{ name: 'one', sshPort: 4022, memoryMiB: 1024 }] })
  t.match(up.notes.join('\n'), /^Machine one is already running.\n--memory: ignored for one; .*reload/)

  await t.rejects(orlop('destroy', 'one', 'core-09'), {
    message: 'there is no machine core-09',
    hint: 'the machines are one',
  })
  t.strictSame((await orlop('destroy', 'one', 'one')).lines, ['Machine one is gone.'])
  t.strictSame(await ended, [null, 'SIGKILL'])
  t.strictSame(await readdir(join(home, 'machines')), [])
})

t.test('validate judges every kind of user-data', async t => {
  const files = {
    good: gzipSync('#cloud-config\nhostname: one\n'),
    script: '#!/bin/sh\ntrue\n',
    ignition: '{"ignition": {"version": "3.3.0"}}',
    butane: 'variant: flatcar\nversion: 1.0.0\n',
    typo: '#cloud-config\nhostnme: one\n',
  }
  const home = useHome(t, files)
  const paths = Object.keys(files).map(name => join(home, name))
  const good = await orlop('validate', '--json', ...paths.slice(0, -1))
  const formats = JSON.parse(good.lines[0]!).map(({ format }: { format: string }) => format)
  t.strictSame([good.status, formats], [0, ['cloud-config', 'script', 'ignition', 'butane']])
  const bad = await orlop('validate', join(home, 'absent'), paths.at(-1)!)
  t.equal(bad.status, 1)
  t.match(
    bad.lines.join('\n'),
    /absent: error: no such file.*\n.*typo:2:1: warning: .*did you mean "hostname"\?$/,
  )
})

t.test('validate refuses what the update agent would, and names a key without a value', async t => {
  const home = useHome(t, {
    update: '#cloud-config\ncoreos:\n  update:\n    download-max: lots\n',
    empty: '#cloud-config\nhostname:\n',
  })
  const update = await orlop('validate', join(home, 'update'))
  t.equal(update.status, 1)
  t.match(update.lines.join('\n'), /update:4:19: error: invalid value lots/)
  const empty = await orlop('validate', join(home, 'empty'))
  t.equal(empty.status, 0)
  t.match(empty.lines.join('\n'), /empty:2:1: info: "hostname" has no value.*\n.*a valid cloud-config$/)
})

t.test('doctor finds a port in use, a wrong mirror and a folder that cannot be written', async t => {
  const server = createServer((_, response) => response.writeHead(404).end()).listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const home = useHome(t, { config: `num_instances: 1\nexpose_docker_tcp: ${port}\n`, out: 'a file' })
  Object.assign(process.env, {
    ORLOP_ACCEL: 'tcg',
    ORLOP_DEBIAN_MIRROR: `http://127.0.0.1:${port}/debian`,
    ORLOP_DEBIAN_SECURITY_MIRROR: `http://127.0.0.1:${port}/debian-security`,
    ORLOP_DEBIAN_SNAPSHOT: 'off',
    no_proxy: '127.0.0.1',
  })
  const { status, lines } = await orlop('doctor', '--json')
  const checks: Check[] = JSON.parse(lines.join())
  const first = (name: string) => checks.find(check => check.name === name)
  t.equal(status, 1)
  t.match(first('kvm'), { status: 'warning', found: 'ORLOP_ACCEL is tcg', cure: 'unset it' })
  t.match(first('memory'), { found: 'for 1 machine of 1024 MiB' })
  t.match(first('disk'), { status: 'failed', found: `${home}/out cannot be written`, cure: 'ORLOP_OUT' })
  t.match(first('ports'), { status: 'failed', found: `port ${port} for core-01 is in use` })
  t.match(first('mirror'), { status: 'failed', found: `:${port}/debian`, cure: 'ORLOP_DEBIAN_MIRROR' })
})

t.test('a command that adds to the cache keeps its bound', async t => {
  const folder = join(useHome(t), 'cache/initrd')
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, 'a'.repeat(64)), 'old')
  const notes: string[] = []
  const keep = async (bound: string) => {
    process.env.ORLOP_CACHE_MAX = bound
    await keepCacheBound({ ...silent, note: line => void notes.push(line) })
    return (await readdir(folder)).map(key => key[0]).join('')
  }
  t.equal(await keep('0'), 'a', 'nothing was added')
  await (await Cache.open()).entry('initrd', 'b'.repeat(64), path => writeFile(path, 'new'))
  t.equal(await keep('off'), 'ab')
  t.equal(await keep('lots'), 'ab')
  t.equal(await keep('0'), 'b')
  t.match(notes.join('\n'), /^The cache was not pruned: ORLOP_CACHE_MAX must be .*\nThe cache was above 0 B/)
})

t.test('destroy keeps other machines, and the secret while one of them may need it', async t => {
  const machine = { 'disk.qcow2': 'data', 'machine.json': 'damaged' }
  const home = useHome(t, {
    config: '',
    cluster: { 'secrets.json': '{}' },
    machines: { one: machine, two: { ...machine } },
  })
  const list = async folder => (await readdir(join(home, folder))).sort()
  await t.rejects(orlop('destroy', '..'), /there is no machine/)
  await orlop('destroy', 'one')
  t.strictSame(await list('machines'), ['two'])
  t.strictSame(await list('machines/two'), Object.keys(machine))
  t.ok((await list('cluster')).includes('secrets.json'))
  await orlop('destroy')
  t.strictSame(await list('.'), ['config', 'machines'])
})

t.test('pxe listens on loopback by default', async t => {
  t.equal(COMMANDS.find(({ name }) => name === 'pxe').flags.listen.default, '127.0.0.1:8080')
})
