// The script that stores a root document runs in this host's shell, and the update agent's own store reads the result.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Store } from '../../update-engine/agent/host/store.ts'
import { beginChain, changeKeys, openKeys } from '../release/host/keeper.ts'
import { Keyring, readRoots } from '../release/host/keyring.ts'
import { Passphrases } from '../release/host/passphrase.ts'
import { AGENT_FOLDER } from './scripts/places.ts'
import { trustScript } from './scripts/updates.ts'
import { nextChain, readTrust } from './trust.ts'

const none = new Passphrases(undefined, undefined)
const top = t.testdir()
const first = await openKeys(join(top, 'keys'))
await beginChain(first.folder, first, { version: 100, days: 1 }, none)
const { keyring } = await changeKeys(await Keyring.read(first.folder), { add: ['release'], days: 1 }, none)
const [one, hundred, next] = keyring.roots.map(({ bytes }) => `${bytes}`)

t.test('the agent trusts the stored document under an older image, and forgets the old channel', async t => {
  const stateFolder = join(top, 'agent')
  mkdirSync(stateFolder)
  for (const name of ['channel-stable.json', 'revoked', 'state.json'])
    writeFileSync(join(stateFolder, name), '')
  writeFileSync(join(top, 'image.json'), one)
  execFileSync('sh', { input: trustScript(hundred).text.replaceAll(AGENT_FOLDER, stateFolder) })
  const store = new Store({ stateFolder, path: () => join(top, 'image.json') }, t.fail)
  t.strictSame(
    [`${await store.readRoot()}`, readdirSync(stateFolder).sort()],
    [hundred, ['root.json', 'state.json']],
  )
})

t.test('a machine is of the chain of its higher document, and a damaged one is none', async t => {
  t.strictSame(readTrust(one), { version: 1, chain: 1, storedChain: 1 })
  t.strictSame(readTrust(one, next), { version: 101, chain: 100, storedChain: 100 })
  t.strictSame(readTrust(hundred, one), { version: 100, chain: 100, storedChain: 1 })
  t.strictSame(readTrust(one, next.slice(0, -9)), { version: 1, chain: 1, storedChain: 1 })
})

t.test('a new chain begins far above every known version', async t => {
  t.strictSame([[], [1, 49], [50], [101, 3]].map(nextChain), [100, 100, 200, 200])
})

t.test('only the first document of a chain may lack the signature of the one before', async t => {
  await t.rejects(
    readRoots(t.testdir({ '1.json': one, '101.json': next })),
    /101\.json has 0 of the 1 required/,
  )
})
