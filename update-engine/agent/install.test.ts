// These tests check the writes of an installation, their order, and a disk that fails.
import { closeSync, openSync, readdirSync, readFileSync, readlinkSync, writeSync } from 'node:fs'
import { open, readFile, readlink, realpath, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import t from 'tap'
import { setFailpoints } from '#lib/failpoint.ts'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror, makeKey } from '../../test/lib/update/mirror.ts'
import { decodeState } from '../slots/grubenv.ts'
import { EMPTY_SLOT, GOOD_SLOT } from '../slots/state.ts'

async function setUp(t, change = {}) {
  const mirror = new Mirror(t.testdir())
  const machine = await TestMachine.make(blocksOf([1, 2]), {
    slotBytes: 1 << 16,
    trusted: mirror.rootDocument(),
  })
  t.teardown(() => {
    setFailpoints(undefined)
    return machine.remove()
  })
  const offer = async (version, blocks) =>
    await mirror.channel([await mirror.release({ version, root: blocksOf(blocks) }, change)])
  await offer('1.1.0', [1, 3])
  const update = async () => {
    const engine = await machine.engine()
    await engine.check({ isOnDemand: true, from: mirror.folder })
    return engine.status
  }
  return { mirror, machine, offer, update, path: name => join(machine.folder, name) }
}

t.test('a slot that does not keep what was written is not booted', async t => {
  const { machine, update, path } = await setUp(t)
  setFailpoints(name => {
    if (name !== 'update.data') return
    const slot = openSync(path('run/orlop/dev/root-b'), 'r+')
    writeSync(slot, 'rot', 5000)
    closeSync(slot)
  })
  t.match(await update(), { hasFailed: true, reason: /^slot b differs from what was written/ })
  t.strictSame((await machine.slots()).b, EMPTY_SLOT)
})

t.test('a good slot is unbootable while it is overwritten', async t => {
  const { machine, offer, update, path } = await setUp(t)
  await update()
  t.equal(await machine.boot(), '1.1.0')
  t.strictSame((await machine.slots()).a, GOOD_SLOT)
  await offer('1.2.0', [4, 5])
  const seen = []
  setFailpoints(name => {
    if (name === 'update.wrote') seen.push(decodeState(readFileSync(path('esp/grub/grubenv'))).a)
  })
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.2.0' })
  t.strictSame(seen, [EMPTY_SLOT])
})

t.test('slot and boot files are synced before the slot becomes bootable', async t => {
  const { update, path } = await setUp(t)
  await using handle = await open(import.meta.filename)
  const methods = Object.getPrototypeOf(handle)
  const dirty = new Set()
  const written = new Set()
  for (const method of ['write', 'writeFile', 'sync', 'datasync']) {
    const original = methods[method]
    t.capture(methods, method, function (...args) {
      const file = readlinkSync(`/proc/self/fd/${this.fd}`)
      if (method.endsWith('sync')) dirty.delete(file)
      else if (file.startsWith(`${folder}/esp/b/`) || file === `${folder}/run/orlop/dev/root-b`) {
        dirty.add(file)
        written.add(basename(file))
      }
      return original.apply(this, args)
    })
  }
  const folder = await realpath(path('.'))
  let unsynced: unknown
  setFailpoints(name => {
    if (name === 'update.remembered') unsynced = [...dirty]
  })
  await update()
  t.strictSame([...written].sort(), ['checksums', 'initrd', 'root-b', 'slot.cfg', 'vmlinuz'])
  t.strictSame(unsynced, [])
})

t.test('each boot file gets its own signature, and slot.cfg that of its slot', async t => {
  const signature = name => Buffer.from(name.padEnd(48)).toString('base64')
  const slots = { a: signature('a'), b: signature('b') }
  const signatures = { vmlinuz: signature('vmlinuz'), initrd: signature('initrd'), slots }
  const { machine, offer, update, path } = await setUp(t, { signatures })
  const signaturesIn = slot =>
    Promise.all(
      ['vmlinuz', 'initrd', 'slot.cfg'].map(async name =>
        (await readFile(path(`esp/${slot}/${name}.sig`), 'utf8')).trim(),
      ),
    )
  await update()
  t.strictSame(await signaturesIn('b'), ['vmlinuz', 'initrd', 'b'])
  await machine.boot()
  await offer('1.2.0', [4, 5])
  await update()
  t.strictSame(await signaturesIn('a'), ['vmlinuz', 'initrd', 'a'])
})

t.test('a newer root in the image revokes the keys of the stored one', async t => {
  const { mirror, machine, update } = await setUp(t)
  await machine.write('var/lib/update_engine/root.json', mirror.rootDocument(2))
  await machine.write('usr/share/orlop/root.json', mirror.rootDocument(3, [makeKey()]))
  t.match(await update(), { hasFailed: true, reason: /stable.json has 0 of the 1 required signatures/ })
})

t.test('the target slot is closed when the running one cannot be opened', async t => {
  const { update, path } = await setUp(t)
  await rm(path('run/orlop/dev/root-a'))
  t.match(await update(), { hasFailed: true, reason: /root-a: no such file/ })
  const links = readdirSync('/proc/self/fd').map(fd => readlink(`/proc/self/fd/${fd}`).catch(() => 'closed'))
  t.notMatch((await Promise.all(links)).join('\n'), /root-b/)
})

t.test('a damaged stored root does not bring back the keys that it revoked', async t => {
  const { machine, update, path } = await setUp(t)
  for (const text of ['', '{"payload']) {
    await machine.write('var/lib/update_engine/root.json', text)
    t.match(await update(), { hasFailed: true, reason: /update_engine\/root.json is damaged/ })
  }
  await rm(path('var/lib/update_engine/root.json'))
  t.notOk((await update()).hasFailed)
})
