// The scripts for the old system, in this host's shell. PATH has only a few programs, and none that reads a disk.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { pack } from 'tar-stream'
import { LOOK, readFacts } from '../facts.ts'
import { loadScript } from './jump.ts'

function runWith(folder, programs, { text }, fakes = {}) {
  const bin = join(folder, 'bin')
  mkdirSync(bin)
  for (const name of programs)
    symlinkSync(
      execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim(),
      join(bin, name),
    )
  for (const [name, code] of Object.entries(fakes))
    writeFileSync(join(bin, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 })
  return spawnSync('/bin/sh', ['-c', text], { env: { PATH: bin }, encoding: 'utf8' })
}

t.test('the probe names each program that is missing', async t => {
  const { unread, lacks } = readFacts(runWith(t.testdir(), ['cat', 'grep', 'head'], LOOK).stdout)
  t.strictSame(Object.keys(unread), ['uname', 'free', 'disks', 'mounts', 'network-links', 'listening'])
  t.match(unread.disks, /^lsblk does not tell its disks \(.*lsblk.*not found\)$/)
  t.ok(lacks.includes('sha256sum') && lacks.includes('tar') && !lacks.includes('cat'))
})

t.test('the probe does without the columns that an old lsblk lacks', async t => {
  const lsblk = `case "$*" in *PTUUID*) echo 'unknown column' >&2; exit 1 ;; -J*) ;; *) exit 0 ;; esac
echo '{"blockdevices": [{"kname": "sda", "type": "disk", "size": "9000000000"}]}'`
  t.match(readFacts(runWith(t.testdir(), ['cat', 'head'], LOOK, { lsblk }).stdout).disks, [{ name: 'sda' }])
})

t.test('busybox is cut out of the tools without tar', async t => {
  const top = t.testdir({ jump: {} })
  const archive = pack()
  for (const size of [0, 511, 512, 70_001])
    archive.entry({ name: `lib${size}` }, Buffer.alloc(size, 'busybox\0'))
  const busybox = `#!/bin/sh\necho "$@" "$(wc -c < "$0")"\nexit 7\n${'#'.repeat(900)}`
  archive.entry({ name: 'busybox' }, busybox)
  archive.finalize()
  writeFileSync(join(top, 'jump/tools.tar'), await buffer(archive))
  const planned = { machine: { name: 'a' }, network: {}, facts: { sshPort: 22 } }
  const load = loadScript(planned, { id: 'ID', logins: [], wayBackMinutes: 15 }, join(top, 'jump'))
  t.match(runWith(top, ['chmod', 'head', 'mkdir', 'rm', 'tail', 'tr', 'wc'], load), {
    status: 7,
    stdout: `tar -xf tools.tar ${busybox.length}\n`,
  })
})
