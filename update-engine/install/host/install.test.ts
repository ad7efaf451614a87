// Whole installations onto a file. PATH holds only scripts of this test, so no disk of the host is ever seen.
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { zstdCompressSync } from 'node:zlib'
import t from 'tap'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { decodeTable, type Entry, encodeTable } from '../gpt.ts'
import { readKernelWords, readSettings } from '../install-flags.ts'
import { judgeKept } from '../keep.ts'
import { encodeInstallList, PIECE_BYTES } from '../pieces.ts'
import { sha256 } from '../unpack.ts'
import { HEAD_BYTES, writeDisk } from '../write.ts'
import { readKept } from './config.ts'
import { install } from './install.ts'

const [head, root, state] = ['head', 'root', 'state'].map(word => Buffer.alloc(PIECE_BYTES, word))
const MIB = 2 ** 20
const LARGER = { size: 10 * MIB, sectorSize: 512 }
const SYSTEM = ['BIOS', 'ESP', 'ROOT-A', 'ROOT-B', 'OEM', 'STATE'].map((label, at) =>
  entry(at + 1, label, MIB + at * 512, 512),
)
head.write('EFI PART', 512)
head.writeUInt32LE(128, 512 + 80)
encodeTable(SYSTEM, { size: 3 * PIECE_BYTES, sectorSize: 512 }, head, head).head.copy(head)
/** It ends at the last usable sector, as sgdisk makes it. */
const DATA = entry(5, 'data', 8 * MIB, 2 * MIB - 33 * 512)
const IMAGE = Buffer.concat([head, root, state])
const BLANK = Buffer.alloc(IMAGE.length)
const PACKED = zstdCompressSync(Buffer.concat([head, state]))
const LIST = encodeInstallList({
  version: '1.0.0',
  size: IMAGE.length,
  root: { offset: PIECE_BYTES, size: PIECE_BYTES },
  state: { offset: 2 * PIECE_BYTES, size: PIECE_BYTES },
  file: { name: 'install.zst', size: PACKED.length, sha256: sha256(PACKED) },
  pieces: [head, root, state].map(sha256),
})

function entry(number: number, label: string, offset: number, size: number): Entry {
  const bytes = Buffer.alloc(128).fill(number, 0, 32)
  bytes.writeBigUInt64LE(BigInt(offset / 512), 32)
  bytes.writeBigUInt64LE(BigInt((offset + size) / 512 - 1), 40)
  bytes.write(label, 56, 'utf16le')
  return { number, label, offset, size, bytes, guid: `guid-${number}` }
}

function diskWith(...entries: Entry[]): Buffer {
  const table = encodeTable(entries, LARGER, head, Buffer.alloc(LARGER.size, 'data'))
  return table.head.fill(table.tail, LARGER.size - table.tail.length)
}

/** `dataOf` returns the hash of the partition `data`, by one copy of the table. */
function dataOf(disk: Buffer, copy: 'primary' | 'backup'): string | undefined {
  const table = decodeTable(disk, copy, LARGER)
  const found = Array.isArray(table) ? table.find(({ label }) => label === 'data') : undefined
  return found && sha256(disk.subarray(found.offset, found.offset + found.size))
}

function setUp(t, findings: object[] = [], before: Buffer = BLANK) {
  const path = (name: string) => join(t.testdirName, name)
  const empty = { fstype: null, pttype: null, mountpoints: [] }
  const disk = {
    name: 'disk',
    path: path('disk'),
    type: 'disk',
    size: before.length,
    'log-sec': 512,
    ...empty,
  }
  const printing = (value: unknown) => `#!/bin/sh\necho '${JSON.stringify(value)}'\n`
  const bin = {
    lsblk: printing({ blockdevices: [disk] }),
    'coreos-cloudinit': printing(findings),
    encrypter:
      '#!/bin/sh\n[ -z "$PROBLEM" ] || { echo $PROBLEM >&2; exit 1; }\nprintf LUKS 1<> "$1"; echo the-key\n',
    blkid: '#!/bin/sh\n[ -n "$HELD" ] || exit 2\necho "$HELD"\n',
    blockdev: '#!/bin/sh\n',
    // The real one also exits with 0 when its commands fail.
    debugfs: '#!/bin/sh\n',
  }
  t.testdir({ bin, disk: before, list: LIST, root, packed: PACKED, config: '#cloud-config\n' })
  for (const name of Object.keys(bin)) chmodSync(path(`bin/${name}`), 0o755)
  useEnvironment(t, { PATH: path('bin') })
  t.capture(process, 'getuid', () => 0)
  const lines: string[] = []
  const output = { tell: line => lines.push(line), warn: line => lines.push(line), progress: () => {} }
  const run = (...words: string[]) => {
    const settings = readSettings(['-d', path('disk'), '-f', path('packed'), ...words], readKernelWords(''))
    return install(settings, output, {
      list: path('list'),
      root: path('root'),
      encrypter: path('bin/encrypter'),
    })
  }
  return {
    run,
    lines,
    path,
    config: path('config'),
    holds: bytes => readFileSync(path('disk')).equals(bytes),
  }
}

t.test('-y writes nothing, and without it the disk gets the image', async t => {
  const { run, lines, holds } = setUp(t)
  await run('-y')
  t.equal(lines.at(-1), 'nothing was written')
  t.ok(holds(BLANK))
  await run()
  t.ok(holds(IMAGE))
})

t.test('one error in the configuration stops the installation', async t => {
  const { run, config, lines, holds } = setUp(t, [
    { severity: 'warning', message: 'unknown key', line: 2 },
    { severity: 'error', message: 'invalid user', line: 3 },
  ])
  await t.rejects(run('-c', config), { message: `${config}:3: invalid user` })
  t.strictSame(lines, [`${config}:2: unknown key`])
  t.ok(holds(BLANK))
})

t.test('a configuration that debugfs fails to write stops the installation', async t => {
  const { run, config, holds } = setUp(t)
  await t.rejects(run('-c', config), { message: 'debugfs did not write var/lib/coreos-install/user_data' })
  t.ok(holds(BLANK))
})

t.test('STATE is encrypted by the flag or by the configuration', async t => {
  const encrypted = Buffer.concat([head, root, Buffer.from('LUKS'), Buffer.alloc(PIECE_BYTES - 4)])
  for (const isFlag of [true, false])
    await t.test(isFlag ? 'flag' : 'configuration', async t => {
      const { run, config, lines, holds } = setUp(t, [{ kind: 'encrypted-state' }])
      const words = isFlag ? ['--encrypt', 'tpm2'] : ['-c', config]
      await run(...words, '-y')
      t.notMatch(lines.join(), 'the-key', 'a plan shows no key')
      await run(...words)
      t.ok(holds(encrypted), 'nothing of the plain file system is left')
      t.match(lines.join(), 'the-key')
    })
})

t.test('an encryption that cannot be done writes nothing', async t => {
  const { run, holds } = setUp(t)
  process.env.PROBLEM = 'no TPM'
  await t.rejects(run('--encrypt', 'tpm2'), { message: 'cannot encrypt STATE: no TPM' })
  for (const how of ['tang', '']) t.throws(() => run('--encrypt', how), /--encrypt must be tpm2/)
  t.ok(holds(BLANK))
})

t.test('a disk that udev has not examined is not taken for empty', async t => {
  const { run, holds } = setUp(t)
  process.env.HELD = 'TYPE=ext4'
  await t.rejects(run(), /is not empty: ext4/)
  t.ok(holds(BLANK))
})

t.test('an installation keeps the partitions that the configuration names', async t => {
  const before = diskWith(entry(4, 'other', 6 * MIB, MIB), DATA)
  const step = (device: string, label: string) => ({
    device,
    partitions: [{ number: 0, label, present: true }],
  })
  const plan = [step('/dev/disk/by-id/coreos-boot-disk', 'data'), step('/elsewhere', 'other')]
  const { run, config, path, holds } = setUp(t, plan, before)
  writeFileSync(path('bin/debugfs'), '#!/bin/sh\necho "#cloud-config"\n')
  const torn = Buffer.from(before).fill(0, 1024, 2048)
  for (const disk of [before, torn]) {
    writeFileSync(path('disk'), disk)
    await run('-c', config, '--overwrite')
    const after = readFileSync(path('disk'))
    const labels = (decodeTable(after, 'primary', LARGER) as Entry[]).map(({ label }) => label)
    t.equal(labels.join(' '), 'BIOS ESP ROOT-A ROOT-B OEM STATE data')
    t.equal(dataOf(after, 'backup'), dataOf(before, 'primary'))
  }
  const inTheWay = diskWith(entry(5, 'data', 5 * MIB, MIB))
  writeFileSync(path('disk'), inTheWay)
  await t.rejects(run('-c', config, '--overwrite'), /the system would overwrite partition data/)
  t.ok(holds(inTheWay))
})

t.test('a kept partition is in the table after every write', async t => {
  const disk = diskWith(DATA)
  const seen = new Set([dataOf(disk, 'primary')])
  const write = async (at: number, bytes: Uint8Array) => {
    disk.set(bytes, at)
    seen.add(dataOf(disk, 'primary')).add(dataOf(disk, 'backup'))
  }
  await writeDisk(
    {
      size: disk.length,
      write,
      read: async (at, size) => disk.subarray(at, at + size),
      flush: async () => {},
    },
    {
      list: { size: IMAGE.length, pieces: [head, root, state].map(sha256) },
      read: async index => [head, root, state][index],
      kept: { entries: [{ ...DATA, number: 7 }], sectorSize: 512 },
      progress: () => {},
    },
  )
  t.strictSame([...seen], [sha256(Buffer.alloc(DATA.size, 'data'))])
  t.ok(disk.subarray(HEAD_BYTES, IMAGE.length).equals(IMAGE.subarray(HEAD_BYTES)))
})

t.test('which partitions outlive an installation', async t => {
  const own = [...SYSTEM, { ...DATA, number: 8 }]
  const data = [{ number: 0, label: 'data' }]
  for (const [table, named, expected] of [
    ['none', data, ''],
    ['damaged', data, 'refuse'],
    [[DATA], data, '7'],
    [[DATA], [{ number: 9, label: 'data' }], '9'],
    [[DATA], [{ number: 0, label: 'renamed', guid: DATA.guid }], '7'],
    [[DATA], 'unknown', ''],
    [[{ ...DATA, size: 2 * MIB }], data, 'refuse'],
    [[entry(4, 'root', MIB, MIB)], [{ number: 4, label: 'root' }], ''],
    [own, data, '8'],
    [own, [{ number: 8 }], '8'],
    [own, [{ number: 0, label: 'other' }], ''],
    [own, 'unknown', '8'],
  ] as const) {
    const verdict = judgeKept(table, named, LARGER, IMAGE.length)
    t.equal(verdict.action === 'refuse' ? 'refuse' : verdict.kept.map(one => one.number).join(), expected)
  }
})

t.test('--keep takes files and folders of /etc with their modes, and nothing else', async t => {
  const root = t.testdir({
    etc: { ssh: { key: 'secret', d: { conf: 'Port 2' } }, link: t.fixture('symlink', 'ssh') },
  })
  chmodSync(join(root, 'etc/ssh/key'), 0o600)
  chmodSync(join(root, 'etc/ssh/d/conf'), 0o644)
  t.strictSame(
    (await readKept('/etc/ssh', root))
      .map(({ path, bytes, mode }) => `${path} ${bytes} ${mode.toString(8)}`)
      .sort(),
    ['etc.upper/ssh/d/conf Port 2 644', 'etc.upper/ssh/key secret 600'],
  )
  await t.rejects(readKept('/etc/none', root), /no such file/)
  await t.rejects(readKept('/etc/link', root), /not a plain file/)
  const read = (...words) => readSettings(['-d', 'sda', ...words], readKernelWords(''))
  t.throws(() => read('--keep', '/etc/../var/lib'), /below \/etc/)
  t.throws(() => read('--kernel-argument', 'orlop.slot=b'), /belongs to the boot loader/)
})
