// A machine with VARIANT takes only releases of that variant.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror } from '../../test/lib/update/mirror.ts'

/** Offers a release to a machine with these lines in the image's update.conf and in its own. */
async function update(t: Test, variant: string | undefined, preset: string, own = '') {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const machine = await TestMachine.make(blocksOf([1, 2]), {
    slotBytes: 1 << 20,
    trusted: mirror.rootDocument(),
  })
  t.teardown(async () => {
    await machine.remove()
    await rm(mirror.folder, { recursive: true })
  })
  await machine.write('usr/share/coreos/update.conf', preset)
  await machine.write('etc/coreos/update.conf', own)
  const content = { version: '1.1.0', root: blocksOf([1, 3]) }
  await mirror.channel([await mirror.release(content, variant === undefined ? {} : { variant })])
  const engine = await machine.engine()
  await engine.check({ isOnDemand: true, from: mirror.folder })
  return { ...engine.status, slot: (await machine.slots()).order[0] }
}

t.test('a release of another variant is refused', async t => {
  t.match(await update(t, undefined, 'VARIANT=metal\n', 'GROUP=stable\n'), {
    hasFailed: true,
    slot: 'a',
    reason: /1\.1\.0 is of the variant default, and this machine takes only metal.*VARIANT=default/,
  })
  t.match(await update(t, 'minimal', 'VARIANT=metal\n'), { slot: 'a', reason: /of the variant minimal/ })
})

t.test('its own variant is taken, and another one on request', async t => {
  t.equal((await update(t, 'metal', 'VARIANT=metal\n')).slot, 'b')
  t.equal((await update(t, undefined, 'VARIANT=metal\n', 'VARIANT=default\n')).slot, 'b')
})

t.test('a machine without the setting takes any variant', async t => {
  t.equal((await update(t, 'minimal', '')).slot, 'b')
})
