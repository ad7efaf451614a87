// Commands that need no image. A process that only waits stands for a machine's QEMU.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { root } from '../../place.ts'
import { identify } from '../../vm/machine/host/identity.ts'
import { formatRecord } from '../../vm/machine/record.ts'
import { parseCommandLine } from '../command.ts'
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
  t.match(up.notes.join('\n'), /^Machine one runs already.\n--memory: ignored for one; .*reload/)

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
