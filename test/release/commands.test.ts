// `orlop keys` and `orlop channel` as an operator types them.

import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import t from 'tap'
import { saysOneLine } from '../cli/lib/answer.ts'
import { runOrlop } from '../cli/lib/checkout.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'

const checkout = resolve(import.meta.dirname, '../..')
const folder = await temporaryFolder(t, tmpdir(), 'orlop commands ')
const keys = join(folder, 'keys')
const orlop = (words: string | readonly string[], env: Record<string, string> = {}) =>
  runOrlop({
    checkout,
    words: typeof words === 'string' ? words.split(' ') : words,
    env: {
      ORLOP_KEYS: keys,
      ORLOP_OUT: join(folder, 'out'),
      ORLOP_PASSPHRASE: 'correct horse battery',
      ...env,
    },
  })

t.test('keys, from the first hour to the day one is stolen', async t => {
  saysOneLine(t, await orlop('keys show'), /has no keys; create them with `npm run orlop -- keys init`/)
  const made = await orlop('keys init')
  t.match(made, { code: 0, stderr: '', stdout: /root-3 .* signs root \(threshold 2\) +here/ })
  saysOneLine(t, await orlop('keys init'), /has keys already/)
  t.equal((await orlop('keys rubbish')).code, 2)

  const usb = join(folder, 'usb')
  await mkdir(usb)
  for (const name of ['root-2', 'root-3'])
    await rename(join(keys, `private/${name}.key`), join(usb, `${name}.key`))
  const begun = await orlop('keys rotate release-1')
  t.match(begun, { code: 0, stdout: /root 2 in .*next\.json needs 1 more signature:/ })
  const done = await orlop(['keys', 'sign', '--json', '--with', usb])
  t.strictSame(JSON.parse(done.stdout), { version: 2, added: [], missing: 0 })
  const shown = JSON.parse((await orlop('keys --json')).stdout)
  t.match(shown, { version: 2, threshold: 2, isForDevelopment: false })
  t.strictSame(
    shown.keys.map(({ name, isHere }: { name: string; isHere: boolean }) => `${name} ${isHere}`).sort(),
    ['channel-1 true', 'release-2 true', 'root-1 true', 'root-2 false', 'root-3 false'],
  )
  saysOneLine(
    t,
    await orlop('keys renew', { ORLOP_PASSPHRASE: 'something else' }),
    /ORLOP_PASSPHRASE does not open/,
  )
  saysOneLine(
    t,
    await orlop('keys renew', { ORLOP_PASSPHRASE: '' }),
    /is protected by a passphrase; type it at a terminal/,
  )
})

t.test('the key that goes elsewhere gets a passphrase of its own', async t => {
  const changed = await orlop('keys passphrase channel-1', { ORLOP_NEW_PASSPHRASE: 'for the daily job' })
  t.match(changed, { code: 0, stdout: 'channel-1: passphrase changed\n' })
  const file = join(folder, 'passphrase')
  await writeFile(file, 'for the daily job\n')
  const signed = await orlop(['channel', 'beta', '--new', '--json', '--passphrase-file', file])
  const { type, channel, releases } = JSON.parse(signed.stdout)
  t.strictSame({ type, channel, releases }, { type: 'channel', channel: 'beta', releases: [] })
  t.strictSame((await readdir(join(folder, 'out/releases/root'))).sort(), ['1.json', '2.json'])
})

t.test('each architecture has its own channels, and the daily job signs all', async t => {
  const env = { ORLOP_PASSPHRASE: 'for the daily job', ORLOP_OUT: join(folder, 'both') }
  const versions = () =>
    Promise.all(
      ['amd64', 'arm64'].map(async arch => {
        const { payload } = JSON.parse(
          await readFile(join(env.ORLOP_OUT, `releases/channel/${arch}/beta.json`), 'utf8'),
        )
        const signed = JSON.parse(atob(payload))
        t.equal(signed.arch, arch)
        return signed.version
      }),
    )
  await orlop('channel beta --new', env)
  saysOneLine(t, await orlop('channel beta --arch arm64', env), /there is no channel beta in .* for arm64/)
  await orlop('channel beta --new --arch arm64', env)
  const before = await versions()
  t.equal((await orlop('channel --all', env)).code, 0)
  t.strictSame(
    (await versions()).map((version, at) => version > before[at]),
    [true, true],
  )
})

t.test('what an architecture lacks is refused before any work', async t => {
  for (const [words, line] of [
    ['build --arch riscv64', /--arch.*amd64 or arm64/],
    ['build --arch arm64 --format ova', /arm64/],
    ['build --arch arm64 --format vagrant', /arm64/],
    ['build --arch arm64 --variant metal', /metal.*arm64|arm64.*metal/],
    ['up one --arch arm64 --firmware bios', /arm64 machines have no BIOS/],
  ]) {
    const { code, stdout, stderr } = await orlop(words, { ORLOP_HOME: join(folder, 'home') })
    t.match(
      { fails: code > 0, stdout, lines: stderr.trim().split('\n').length },
      { fails: true, stdout: /^$/, lines: 1 },
    )
    t.match(stderr, line, stderr)
  }
})

t.test('mistakes in a channel say what to do, and change nothing', async t => {
  const env = { ORLOP_PASSPHRASE: 'for the daily job' }
  const file = join(folder, 'out/releases/channel/amd64/beta.json')
  const before = await readFile(file, 'utf8')
  for (const [words, line] of [
    ['channel beta --add 1.0.0', /would offer 1\.0\.0, which is not in the folder; release it/],
    ['channel stable', /there is no channel stable in .*, only beta; .* --add VERSION or --new/],
    ['channel beta --critical', /channel beta has no release yet/],
    ['push nobody --channel gamma', /there is no channel gamma in/],
    ['push nobody --channel beta', /does not offer anything/],
  ] as const)
    saysOneLine(t, await orlop(words, env), line)
  saysOneLine(t, await orlop('channel beta --add 1.0', env), /--add must be a version like 1\.5\.0/, 2)
  saysOneLine(t, await orlop('channel beta --waves 10%,5%', env), /each wave must be larger and later/, 2)
  saysOneLine(t, await orlop('channel beta --days 8'), /--days must be a whole number from 1 to 7/, 2)
  saysOneLine(t, await orlop('channel --all --revoke 1.0.0'), /--all cannot be used with --revoke/, 2)
  saysOneLine(t, await orlop('channel --publish s3://bucket'), /takes a folder or HOST:FOLDER, not a URL/, 2)
  saysOneLine(t, await orlop('release --notes-file /dev/zero'), /larger than the limit/)
  t.equal(await readFile(file, 'utf8'), before)
})
