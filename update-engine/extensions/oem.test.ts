// The life of an extension that came with the disk image: first start, update, reset, removal.

import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { VERITY_BLOCK, VerityHasher } from '../slots/verity.ts'
import type { Extension } from './document.ts'
import { OemExtensions, setsOf } from './host/oem.ts'
import { faultOf } from './host/open.ts'
import { ExtensionStore } from './host/store.ts'
import { missingIn, usedBy, withSet } from './sets.ts'

async function put(store: ExtensionStore, name: string, version: string): Promise<Extension> {
  const data = Buffer.alloc(3 * VERITY_BLOCK, `${name} ${version}`)
  const salt = 'ab'.repeat(32)
  const hasher = new VerityHasher(salt)
  hasher.update(data)
  const { tree, rootHash, dataBlocks } = hasher.finish()
  const verity = { rootHash, salt, dataBlocks }
  const extension: Extension = {
    type: 'extension',
    name,
    version,
    arch: 'amd64',
    summary: '',
    verity,
    units: [],
    packages: [],
  }
  await store.prepare()
  writeFileSync(store.pathOf(extension), Buffer.concat([data, tree]))
  return extension
}

async function machine(t: Test) {
  const folder = t.testdir()
  const [store, copies] = [new ExtensionStore(join(folder, 'var')), new ExtensionStore(join(folder, 'oem'))]
  const agent = await put(copies, 'agent', '1.0.0')
  await copies.write(setsOf([agent]))
  const warnings: string[] = []
  const oem = new OemExtensions(copies.folder, line => void warnings.push(line))
  const start = async (version: string) => {
    await oem.restore(store, version)
    const used = usedBy(await store.read(), version)
    await oem.refresh(store, used)
    for (const one of used) t.equal(await faultOf(store.pathOf(one), one), undefined)
    return used
  }
  const update = async () => {
    const set = [await put(store, 'agent', '2.0.0'), await put(store, 'nfs', '2.0.0')]
    await store.write(withSet(await store.read(), '2.0.0', set))
    return set
  }
  const reset = () => rmSync(store.folder, { recursive: true })
  return { store, copies, oem, agent, warnings, start, update, reset }
}

t.test('it is there from the first start, and after an update and a reset', async t => {
  const { copies, agent, warnings, start, update, reset } = await machine(t)
  t.strictSame(await start('1.0.0'), [agent])
  const newer = await update()
  t.strictSame(await start('2.0.0'), newer)
  t.equal(readdirSync(copies.folder).length, 2, 'one copy and the list')
  rmSync(copies.pathOf(newer[0]!))
  await start('2.0.0')
  reset()
  t.strictSame(await start('2.0.0'), [newer[0]], 'also when a power cut interrupted the copy')
  t.strictSame(warnings, [])
})

t.test('a reset before the first start of a version: it is missing, and updates see the list', async t => {
  const { store, oem, agent, warnings, start } = await machine(t)
  t.strictSame(await start('2.0.0'), [])
  t.strictSame(missingIn(await store.read(), '2.0.0', await oem.all()), [agent])
  t.equal((await store.read()).systems.size, 1)
  t.match(warnings.join('\n'), /^extension agent .* it fits version 1\.0\.0.*extensionctl install agent`$/)
})

t.test('a removed one stays away', async t => {
  const { copies, oem, start } = await machine(t)
  await oem.forget(['agent'])
  t.strictSame(await start('1.0.0'), [])
  t.strictSame(readdirSync(copies.folder), ['sets.json'])
})

t.test('damage in OEM is reported, and the machine goes on', async t => {
  const { copies, agent, warnings, start } = await machine(t)
  writeFileSync(copies.pathOf(agent), Buffer.alloc(4 * VERITY_BLOCK))
  t.strictSame(await start('1.0.0'), [])
  t.match(warnings.join('\n'), /^extension agent of OEM is not installed: .*damaged/)
  writeFileSync(join(copies.folder, 'sets.json'), '{')
  t.strictSame(await start('1.0.0'), [])
  t.match(warnings.at(-1), /^the extensions of OEM are ignored: .*sets\.json/)
})
