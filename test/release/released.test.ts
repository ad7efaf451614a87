// Keys and channels that the commands of a released commit wrote open whole, and its machines take what is signed now.

import { cp, mkdir, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { Keyring } from '../../build/release/host/keyring.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { publishChannels } from '../../build/release/host/publish.ts'
import { Destination } from '../../build/release/host/rsync.ts'
import { NOTES_BYTES_MAX } from '../../build/release/notes.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { runOrlop } from '../cli/lib/checkout.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { madeUpSlot } from '../lib/release.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { provideRsync } from '../lib/rsync.ts'
import { channelIn, decisionsOf, releaseTiny } from '../lib/update/signer.ts'

const PASSPHRASE = 'correct horse battery'
await provideRsync(t)
const folder = await temporaryFolder(t, tmpdir(), 'orlop released ')
const [keys, web, today] = [join(folder, 'keys'), join(folder, 'web'), resolve(import.meta.dirname, '../..')]
const out = join(folder, 'out/releases')

async function orlop(checkout: string, words: string, ...more: string[]): Promise<string> {
  const env = { ORLOP_KEYS: keys, ORLOP_OUT: join(folder, 'out'), ORLOP_PASSPHRASE: PASSPHRASE }
  const { code, stdout, stderr } = await runOrlop({ checkout, words: [...words.split(' '), ...more], env })
  if (code !== 0) throw new Error(`${words}: ${stderr}`)
  return stdout
}

/** Returns a function that checks for updates with the old code, and remembers what a machine remembers. */
async function oldMachine(old: string) {
  const lookup = await import(join(old, 'update-engine/agent/lookup.ts'))
  const { FolderSource } = await import(join(old, 'update-engine/agent/host/folder.ts'))
  let root: Uint8Array = await readFile(join(keys, 'root/1.json'))
  const channels = new Map<string, Uint8Array>()
  const trust = {
    readRoot: () => root,
    saveRoot: (bytes: Uint8Array) => (root = bytes),
    readChannel: (name: string) => channels.get(name),
    saveChannel: (name: string, bytes: Uint8Array) => channels.set(name, bytes),
    forgetChannels: () => channels.clear(),
  }
  return async () => {
    const look = {
      source: new FolderSource(web),
      trust,
      group: 'stable',
      now: Date.now(),
      takesExpired: false,
    }
    const newest = await lookup.followRoots(look)
    const channel = await lookup.readChannel(look, newest)
    return {
      channel,
      release: await lookup.readRelease(look.source, newest, channel.releases.at(-1), 'amd64'),
    }
  }
}

t.test('the keys, channels and machines of 6acda97', { skip: releasedIsMissing }, async t => {
  const old = await layReleased(join(folder, 'old'), '6acda97')
  await orlop(old, 'keys init --root-keys 1 --threshold 1')
  await orlop(old, 'keys rotate release-1')
  const passphrases = new Passphrases({ text: PASSPHRASE, source: 'test' }, undefined)
  const publisher = async () => ({ out, keyring: (await Keyring.read(keys))!, passphrases })
  const { planRelease, makeRelease } = await import(join(old, 'build/release/host/release.ts'))
  for (const version of ['1.0.0', '1.1.0', '1.2.0']) {
    const planned = await planRelease(await publisher(), { version, rollbackIndex: 1 })
    await makeRelease(planned, await madeUpSlot(join(folder, 'built'), { version, blocks: [1] }), {
      progress: silent,
    })
  }
  await orlop(old, 'channel beta --add 1.1.0,1.2.0')
  await orlop(
    old,
    'channel stable --add 1.0.0,1.1.0,1.2.0 --waves 1%,100%+2d --from 1.0.0 --min-rollback-index 1',
  )
  await cp(out, join(folder, 'older'), { recursive: true })
  const written = JSON.parse(await orlop(old, 'channel stable --revoke 1.1.0 --json'))
  await mkdir(web)
  await cp(out, web, { recursive: true })
  const check = await oldMachine(old)
  await check()

  t.strictSame(JSON.parse(await orlop(today, 'keys --json')), JSON.parse(await orlop(old, 'keys --json')))
  t.strictSame(JSON.parse(await orlop(today, 'channel stable --show --json')), written)
  await orlop(today, 'channel --all --publish', web, '--out', join(folder, 'older'))
  t.strictSame(decisionsOf((await check()).channel), decisionsOf(written), 'signed from an older folder')
  t.equal((await channelIn(web, 'beta')).releases.length, 1, 'beta no longer offers what stable revoked')

  const notes = 'é\n'.repeat(NOTES_BYTES_MAX / 4)
  await releaseTiny(await publisher(), '1.3.0', notes)
  await orlop(today, 'channel stable --add 1.3.0 --publish', web)
  t.ok((await check()).release.notes === notes, 'the longest notes')

  const { now } = Date
  Date.now = () => now() + 365 * DAY_MS
  const ahead = { ...(await publisher()), destination: new Destination(web) }
  await publishChannels(ahead, undefined, { days: 7, trustsClock: true }).finally(() =>
    Object.assign(Date, { now }),
  )
  const stored = (await check()).channel
  await orlop(today, 'channel --all --trust-clock --publish', web)
  await t.rejects(check(), { message: /is stale since/ }, 'it has stored a date of next year')
  await orlop(today, 'keys rotate channel-1')
  await orlop(today, 'channel --all --trust-clock --publish', web)
  t.strictSame(decisionsOf((await check()).channel), decisionsOf(stored), 'a new channel key is the way out')
})
