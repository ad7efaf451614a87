// Disks with user data or a guest agent in OEM.

import { randomBytes } from 'node:crypto'
import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { parseCommandLine } from '../../build/cli/command.ts'
import { buildCommand } from '../../build/cli/host/build.ts'
import { withDisk } from '../../build/disk/host/read.ts'
import { agentFiles } from '../../build/formats/host/agent.ts'
import { type Tailored, writeTailored } from '../../build/formats/host/tailor.ts'
import { readUserData } from '../../build/formats/host/user-data.ts'
import { sha256File } from '../../build/host/image.ts'
import type { Extension } from '../../update-engine/extensions/document.ts'
import { ExtensionStore } from '../../update-engine/extensions/host/store.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { openArchive } from './lib/archive.ts'
import { smallDisk } from './lib/disk.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const CONFIG = '#cloud-config\nhostname: secret-name\n'
const fileOf = (text: string | Buffer) => ({
  path: 'cloud-config.yml',
  bytes: Buffer.from(text),
  mode: 0o600,
})
const modeOf = async (path: string) => (await stat(path)).mode & 0o777

t.test('user data changes OEM alone, is private, and gives the same bytes twice', async t => {
  const { raw, parts, context } = await smallDisk(t)
  const out = join(parts.out, 'configured')
  const request: Tailored = { ...parts, out, format: 'raw', oem: [fileOf(CONFIG)], isSecret: true }
  const path = await writeTailored(request, context)
  t.strictSame([await modeOf(out), await modeOf(path)], [0o700, 0o600])
  const { offset, size } = await withDisk(raw, context.tools, async disk => disk.partition('OEM'))
  const [plain, own] = [await readFile(raw), await readFile(path)]
  t.notOk(plain.includes('secret-name'))
  own.copy(plain, offset, offset, offset + size)
  t.ok(plain.equals(own), 'the rest is the plain image')
  const debugfs = async (line: string) =>
    (await context.tools.run('debugfs', ['-R', line, `${path}?offset=${offset}`])).stdout
  t.equal(await debugfs('cat cloud-config.yml'), CONFIG)
  t.match(await debugfs('stat cloud-config.yml'), /Mode: +0600.*User: +0 +Group: +0/s)

  await rm(path)
  t.ok((await readFile(await writeTailored(request, context))).equals(own))
  await writeTailored({ ...request, oem: [fileOf('#!/bin/sh\n')] }, context)
  t.equal(await debugfs('cat cloud-config.yml'), '#!/bin/sh\n', 'a changed file is not taken for the old one')

  await t.rejects(writeTailored({ ...request, oem: [fileOf(Buffer.alloc(12 << 20, 'x'))] }, context), {
    name: 'UserError',
    message: /^the files for the OEM partition take 12320 KiB, and it has room for 1\d{4} KiB$/,
  })
  t.strictSame(
    (await readdir(out)).filter(name => name !== 'orlop-1.2.3.raw'),
    [],
    'no copy stays behind',
  )
})

t.test('an agent lies in OEM as machines read it, and the plain file of that name is another', async t => {
  const { out, parts, context, make } = await smallDisk(t)
  const content = randomBytes(1 << 20)
  await writeFile(join(out, 'agent.img'), content)
  const verity = { rootHash: 'ab'.repeat(32), salt: 'cd'.repeat(32), dataBlocks: 250 }
  const extension: Extension = {
    type: 'extension',
    name: 'agent',
    version: '1.2.3',
    arch: 'amd64',
    summary: '',
    verity,
    units: [],
    packages: [],
  }
  const oem = await agentFiles({ extension, path: join(out, 'agent.img') })
  const qcow2 = await writeTailored({ ...parts, format: 'qcow2', oem, isSecret: false }, context)
  await withDisk(qcow2, context.tools, async disk => {
    const device = `${disk.raw}?offset=${disk.partition('OEM').offset}`
    await context.tools.run('e2fsck', ['-f', '-n', device])
    await context.tools.run('debugfs', ['-R', 'rdump extensions .', device], { cwd: out })
  })
  const first = await sha256File(qcow2)
  await rm(qcow2)
  await writeTailored({ ...parts, format: 'qcow2', oem, isSecret: false }, context)
  t.equal(await sha256File(qcow2), first, 'the same bytes twice')
  const store = new ExtensionStore(join(out, 'extensions'))
  t.strictSame((await store.read()).systems.get('1.2.3'), [extension])
  t.ok(content.equals(await readFile(store.pathOf(extension))))

  const ova = await writeTailored({ ...parts, format: 'ova', oem, isSecret: false }, context)
  const { headers } = await openArchive(t, ova)
  t.strictSame(
    headers.map(({ name }) => name),
    ['orlop-1.2.3.ovf', 'orlop-1.2.3-disk001.vmdk'],
  )
  const sum = await sha256File(ova)
  t.strictSame(await make('ova'), [ova])
  t.not(await sha256File(ova), sum)
})

t.test('no image gets the placeholder of a secret', async t => {
  const file = {
    path: '/etc/orlop/mesh.json',
    mode: 0o600,
    contents: { source: 'data:,{"secret":"<secret>"}' },
  }
  const folder = t.testdir({
    'cloud-config': '#cloud-config\ncoreos:\n  mesh:\n    secret: "<secret>"\n',
    ignition: JSON.stringify({ ignition: { version: '3.3.0' }, storage: { files: [file] } }),
  })
  for (const name of ['cloud-config', 'ignition'])
    await t.rejects(readUserData(join(folder, name), t.fail), { message: /: error: .*meshctl secret make/ })
})

t.test('user data is checked before anything is built', async t => {
  const folder = t.testdir({ 'my core.01.yml': CONFIG, bad: '#cloud-config\nhostname: [\n', empty: '' })
  t.strictSame(await readUserData(join(folder, 'my core.01.yml'), t.fail), {
    label: 'my-core-01',
    file: fileOf(CONFIG),
  })
  const context = {
    root: '/nowhere',
    out: '/nowhere',
    print: t.fail,
    progress: silent,
    signal: new AbortController().signal,
    interactive: false,
  }
  const build = (file: string, format = 'raw') =>
    buildCommand.run(
      parseCommandLine(buildCommand, ['--user-data', join(folder, file), '-f', format]),
      context,
    )
  await t.rejects(build('bad'), { name: 'UserError', message: /\/bad:\d+:\d+: error: / })
  await t.rejects(build('empty'), { name: 'UserError', message: /\/empty is empty$/ })
  await t.rejects(build('bad', 'qcow2,iso'), {
    message: /cannot be used with --format iso/,
    hint: /orlop-install -d DISK -c FILE/,
  })
  await t.rejects(build('bad', 'pxe'), { message: /cannot be used with --format pxe/, hint: /--machines/ })
  await t.rejects(build('bad', 'vagrant'), {
    message: /cannot be used with --format vagrant/,
    hint: /Vagrantfile/,
  })
})
