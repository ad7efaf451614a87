// The builder's keys are replaced on a computer whose copy of the releases is old.

import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { Releases } from '../../build/cluster/host/releases.ts'
import { readDocuments } from '../../build/release/host/documents.ts'
import { isSigned } from '../../build/release/host/folder.ts'
import { openKeys } from '../../build/release/host/keeper.ts'
import { Keyring } from '../../build/release/host/keyring.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { MadeUpDebian } from './debian.ts'

t.test('only the new keys sign afterwards, and the builder never has the root key', async t => {
  const at = name => join(t.testdirName, name)
  t.testdir()
  const debian = new MadeUpDebian(Date.now())
  const plan = {
    keys: at('public'),
    history: [],
    shown: String,
    settings: { variant: 'default', extensions: [] },
  }
  const open = (keys, path) => new Releases(plan, new Passphrases(), silent, { keys, path: at(path) })
  const laptop = open((await openKeys(at('laptop'))).folder, 'copy')
  const equip = async name => {
    await mkdir(at(`${name}/private`), { recursive: true })
    const files = await laptop.plainKeys()
    for (const [file, text] of Object.entries(files)) await writeFile(at(`${name}/private/${file}`), text)
    return [open(at(name), 'served'), Object.keys(files)]
  }
  const first = await laptop.make(debian.builder, { isQuick: true })
  await laptop.offer()
  await cp(at('copy'), at('served'), { recursive: true })
  const [old, names] = await equip('old')
  t.strictSame(names, ['release-1.key', 'channel-1.key'])
  await t.rejects(old.rotate(), /lacks the cluster's root key/)
  debian.upload('sudo', 0, false)
  const second = await old.make(debian.builder, { isQuick: true })
  await old.offer([first])

  await cp(at('served'), at('copy'), { recursive: true })
  await laptop.rotate()
  await cp(at('copy'), at('served'), { recursive: true })
  const keyring = await Keyring.read(at('public'))
  const { releases, channels } = await readDocuments(at('served'), keyring)
  t.strictSame(
    releases.map(({ release, envelope }) => [
      release.version,
      isSigned(envelope, keyring.root.roles.release),
    ]),
    [[second, true]],
  )
  t.ok(channels.get('stable').isCurrent)
  await t.rejects(old.offer(), /lacks the cluster's signing keys/)
  const [next] = await equip('new')
  await next.offer()
  t.strictSame((await next.contentsOf(second)).shipped.length, 5, 'what the old key has recorded can be read')
})
