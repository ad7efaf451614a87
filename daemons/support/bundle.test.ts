import { execFileSync } from 'node:child_process'
import { readFileSync, statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { collect, type Runner } from './bundle.ts'
import { deviceLines } from './devices.ts'
import { checkOutput, writeOutput } from './host/output.ts'
import { runBounded } from './host/run.ts'
import { listParts, type Part } from './parts.ts'
import { packTar } from './tar.ts'

const NEVER_MS = 600_000
const shell = (title: string, script: string, more: Partial<Part> = {}): Part => ({
  file: 'a.txt',
  title,
  command: ['sh', '-c', script],
  ...more,
})

t.test('commands that fail, hang or print without end are noted, and the next one runs', async t => {
  const told: string[] = []
  const parts = [
    shell('fails', 'echo half; echo "no \'S\'" >&2; exit 3'),
    shell('hangs', 'exec sleep 600'),
    shell('endless', 'yes abc', { bytesMax: 10 }),
    shell('odd', 'echo S', { take: lines => JSON.parse(lines[0]!) }),
    // A search of PATH fails with EACCES when that has a folder of another user's.
    { file: 'a.txt', command: ['/no-such-program'] },
    shell('works', 'echo http://me:S@host'),
  ]
  const run: Runner = (command, bytes) =>
    runBounded(command, bytes, command[2]?.includes('sleep') ? 50 : NEVER_MS)
  const files = await collect(parts, run, note => told.push(note))
  t.strictSame(told, [
    'fails: failed with status 3: no [hidden]',
    'hangs: not finished in 0.05 s',
    'endless: cut at 10 bytes',
    'odd: skipped: unexpected output',
    '/no-such-program: skipped: not installed',
  ])
  for (const note of told) t.match(files.get('README'), note)
  t.match(files.get('a.txt'), '## endless\n(cut at 10 bytes)\nabc\nabc\n\n')
  t.match(files.get('a.txt'), '## works\nhttp://host\n')
})

t.test('the parts, on a machine where Docker, etcd and fleet do not run', async t => {
  const asked: string[] = []
  const run: Runner = async command => {
    asked.push(command[0]!)
    const isIdle = command[1] === 'is-active'
    const log = 'r8169: firmware: failed to load rtl_nic/a.fw (-2)\nefi: firmware is fine\n'
    const stdout = isIdle ? 'inactive\n' : command.includes('--output=cat') ? log : ''
    return { stdout, stderr: '', problem: isIdle ? 'failed with status 3' : undefined, isCut: false }
  }
  const files = await collect(listParts(), run, note => t.fail(note))
  t.strictSame(
    asked.filter(name => /docker|etcd|fleet/.test(name)),
    [],
  )
  t.match(files.get('docker.txt'), '(skipped: docker.service is inactive)')
  t.match(files.get('hardware.txt'), 'to load\nr8169: firmware: failed to load rtl_nic/a.fw (-2)\n\n')
})

t.test('the mesh: its status, and none of its files', async t => {
  const asked: string[] = []
  const run: Runner = async command => {
    asked.push(command.join(' '))
    const stdout = asked.at(-1)!.includes('meshctl') ? `closed, epoch 0\n${'a1'.repeat(32)}\n` : ''
    return { stdout, stderr: '', problem: undefined, isCut: false }
  }
  const files = await collect(listParts(), run, note => t.fail(note))
  t.match(files.get('cluster.txt'), '## meshctl status\nclosed, epoch 0\n[hidden]\n')
  t.strictSame(
    asked.filter(line => /\/var\/lib\/mesh|\/etc\/orlop|meshctl|^wg /.test(line)),
    ['sh -c [ ! -e /etc/orlop/mesh.json ] || exec meshctl status'],
  )
})

t.test('devices without a driver come first', async t => {
  const device = (path: string, fields: string) =>
    fields.split(' ').map(field => `/sys/bus/${path.replace('/', '/devices/')}/uevent:${field}`)
  const lines = [
    ...device('pci/0:0', 'PCI_CLASS=60000 PCI_ID=8086:29C0 MODALIAS=a'),
    ...device('pci/0:1', 'DRIVER=ahci PCI_CLASS=10601 PCI_ID=8086:2922 MODALIAS=b'),
    ...device('pci/0:2', 'PCI_CLASS=20000 PCI_ID=14E4:1639 MODALIAS=c'),
    ...device('usb/1-1', 'DEVTYPE=usb_device DRIVER=usb PRODUCT=bda/8179/0'),
    ...device('usb/1-1:1.0', 'DEVTYPE=usb_interface PRODUCT=bda/8179/0 MODALIAS=d'),
  ]
  t.strictSame(deviceLines(lines), [
    'Without a driver:',
    '  pci 0:2 14e4:1639 (network) c',
    '  usb 1-1:1.0 0bda:8179 d',
    '',
    'Others:',
    '  pci 0:0 8086:29c0 (bridge) needs no driver',
    '  pci 0:1 8086:2922 (storage) ahci',
  ])
})

t.test('tar reads the archive', async t => {
  const files = new Map([
    ['d/a', 'ä'.repeat(256)],
    ['d/empty', ''],
    ['d/b', 'end'],
  ])
  const input = packTar(files, new Date(0))
  t.equal(execFileSync('tar', ['-t'], { input, encoding: 'utf8' }), 'd/a\nd/empty\nd/b\n')
  t.equal(execFileSync('tar', ['-xO'], { input, encoding: 'utf8' }), [...files.values()].join(''))
})

t.test('the bundle is a new, private file', async t => {
  const folder = t.testdir({ other: 'kept' })
  await writeOutput(join(folder, 'new'), Buffer.from('x'))
  t.equal(statSync(join(folder, 'new')).mode & 0o777, 0o600)
  symlinkSync('other', join(folder, 'link'))
  await t.rejects(checkOutput(join(folder, 'link')), /exists already/)
  await t.rejects(writeOutput(join(folder, 'link'), Buffer.from('x')), { name: 'UserError' })
  t.equal(readFileSync(join(folder, 'other'), 'utf8'), 'kept')
  await t.rejects(checkOutput(join(folder, 'none/a')), /cannot write .*no such file/)
})
