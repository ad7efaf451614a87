// Whole installations onto a file. PATH holds only scripts of this test, so no disk of the host is ever seen.
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { zstdCompressSync } from 'node:zlib'
import t from 'tap'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { readKernelWords, readSettings } from '../install-flags.ts'
import { encodeInstallList, PIECE_BYTES } from '../pieces.ts'
import { sha256 } from '../unpack.ts'
import { install } from './install.ts'

const [head, root, state] = ['head', 'root', 'state'].map(word => Buffer.alloc(PIECE_BYTES, word))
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

function setUp(t, findings: object[] = []) {
  const path = (name: string) => join(t.testdirName, name)
  const empty = { fstype: null, pttype: null, mountpoints: [] }
  const disk = {
    name: 'disk',
    path: path('disk'),
    type: 'disk',
    size: BLANK.length,
    'log-sec': 512,
    ...empty,
  }
  const printing = (value: unknown) => `#!/bin/sh\necho '${JSON.stringify(value)}'\n`
  const bin = {
    lsblk: printing({ blockdevices: [disk] }),
    'coreos-cloudinit': printing(findings),
    encrypter:
      '#!/bin/sh\n[ -z "$PROBLEM" ] || { echo $PROBLEM >&2; exit 1; }\nprintf LUKS 1<> "$1"; echo the-key\n',
    blockdev: '#!/bin/sh\n',
    // The real one also exits with 0 when its commands fail.
    debugfs: '#!/bin/sh\n',
  }
  t.testdir({ bin, disk: BLANK, list: LIST, root, packed: PACKED, config: '#cloud-config\n' })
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
  return { run, lines, config: path('config'), holds: bytes => readFileSync(path('disk')).equals(bytes) }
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
