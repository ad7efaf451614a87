// The lines of docs/releases.md for daily signing, run by a shell as they are written, with the real rsync.

import { execFile } from 'node:child_process'
import { cp, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import t from 'tap'
import { beginKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { publishChannel } from '../../build/release/host/publish.ts'
import { Destination } from '../../build/release/host/rsync.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { saysOneLine } from '../cli/lib/answer.ts'
import type { Said } from '../cli/lib/checkout.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { provideRsync } from '../lib/rsync.ts'
import { channelIn, decisionsOf, documentsIn, releaseTiny } from '../lib/update/signer.ts'

const checkout = resolve(import.meta.dirname, '../..')
const manual = await readFile(join(checkout, 'docs/releases.md'), 'utf8')
const DAILY = /^(?:[\d*]+ ){5}(.*)$/m.exec(manual)![1]!
const WAY_OUT = /^npm run .* --trust-clock .*$/m.exec(manual)![0]
const YEAR_MS = 365 * DAY_MS

await provideRsync(t)
const folder = await temporaryFolder(t, tmpdir(), 'orlop-daily-')
const [web, home, bin] = ['web', 'home', 'bin'].map(name => join(folder, name)) as [string, string, string]
const timerFolder = join(home, 'orlop/out/releases')
const passphrases = new Passphrases({ text: 'correct horse battery', source: 'test' }, undefined)
const keyring = await beginKeys(join(folder, 'keys'), { rootKeys: 1, threshold: 1, days: 730 }, passphrases)
const releaser = { out: join(folder, 'releaser'), keyring, passphrases, destination: new Destination(web) }

for (const one of [web, bin, join(home, 'orlop')]) await mkdir(one, { recursive: true })
for (const path of ['root', 'private/channel-1.key'])
  await cp(join(folder, 'keys', path), join(home, '.config/orlop/keys', path), { recursive: true })
await writeFile(join(home, '.config/orlop/passphrase'), 'correct horse battery\n')
await writeFile(
  join(bin, 'clock.mjs'),
  'const { now } = Date; Date.now = () => now() + Number(process.env.AHEAD)',
)
const scripts = {
  // This npm installs nothing, and its orlop has a clock that the test sets.
  npm: `shift 3; exec '${process.execPath}' --no-warnings --import '${bin}/clock.mjs' '${checkout}/build/cli/main.ts' "$@"`,
  // This ssh runs the command here, with the test's folder for that of the web server.
  ssh: `[ "$1" = web ] || exit 255; shift; exec sh -c "$(echo "$@" | sed 's|/srv/orlop|${web}|')"`,
}
for (const [name, text] of Object.entries(scripts))
  await writeFile(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })

function run(line: string, aheadMs = 0): Promise<Said> {
  const env = {
    PATH: `${bin}:${process.env.PATH}`,
    HOME: home,
    ORLOP_OUT: join(home, 'orlop/out'),
    RSYNC_RSH: join(bin, 'ssh'),
    AHEAD: String(aheadMs),
    ...(line === DAILY ? {} : { ORLOP_PASSPHRASE: 'correct horse battery' }),
  }
  return new Promise(done => {
    const child = execFile('sh', ['-c', line], { env }, (_error, stdout, stderr) =>
      done({ code: child.exitCode, stdout, stderr }),
    )
  })
}

/** Runs a line, and checks that both channels are signed again and have lost nothing. */
async function signs(t: typeof import('tap').default, line: string): Promise<void> {
  const read = () => Promise.all(['beta', 'stable'].map(name => channelIn(web, name)))
  const before = await read()
  const said = await run(line)
  t.equal(said.code, 0, said.stderr)
  const after = await read()
  t.strictSame(after.map(decisionsOf), before.map(decisionsOf))
  for (const [index, { version, expires }] of after.entries()) {
    t.ok(version > before[index]!.version)
    t.equal(Math.round((Date.parse(expires) - Date.now()) / DAY_MS), 7)
  }
}

for (const version of ['1.0.0', '1.1.0', '1.2.0']) await releaseTiny(releaser, version)
await publishChannel(releaser, 'stable', { days: 1, add: ['1.0.0', '1.1.0'] })
await publishChannel(releaser, 'beta', { days: 1, add: ['1.1.0'] })

t.test('a host without a release folder', t => signs(t, DAILY))

t.test('a host with an older folder', async t => {
  const waves = [{ after: '2026-12-18T17:00:00Z', permyriad: 100 }]
  await publishChannel(releaser, 'stable', { days: 1, add: ['1.2.0'], waves, revoke: ['1.1.0'] })
  t.equal((await channelIn(timerFolder)).releases.at(-1)!.version, '1.1.0')
  await signs(t, DAILY)
  t.match(await channelIn(web), { releases: [{ version: '1.0.0' }, { version: '1.2.0', waves }] })
  t.strictSame((await channelIn(web, 'beta')).revoked, ['1.1.0'])
})

t.test('a published folder that is missing or empty', async t => {
  await rename(web, `${web}.away`)
  saysOneLine(t, await run(DAILY), /cannot read web:\/srv\/orlop: .*No such file/)
  await mkdir(web)
  saysOneLine(t, await run(DAILY), /there is no channel in web:\/srv\/orlop/)
  t.strictSame(await documentsIn(web), {})
  await rm(web, { recursive: true })
  await rename(`${web}.away`, web)
})

t.test('a clock that is a year ahead or behind', async t => {
  const before = [await documentsIn(web), await documentsIn(timerFolder)]
  for (const aheadMs of [YEAR_MS, -YEAR_MS])
    saysOneLine(
      t,
      await run(DAILY, aheadMs),
      /this host's clock says .* that of web:\/srv\/orlop says .*; set the/,
    )
  t.strictSame([await documentsIn(web), await documentsIn(timerFolder)], before)
})

t.test('the way out after a channel was signed a year ahead', async t => {
  t.equal((await run(WAY_OUT, YEAR_MS)).code, 0)
  saysOneLine(t, await run(DAILY), /was signed on .* if it is right, add --trust-clock/)
  await signs(t, WAY_OUT)
  await signs(t, DAILY)
})
