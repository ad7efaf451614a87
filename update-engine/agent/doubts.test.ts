import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror } from '../../test/lib/update/mirror.ts'
import { encodeState } from '../slots/grubenv.ts'
import { markBad } from '../slots/state.ts'

t.test('a version that may have met trouble around the machine gets three tries, and no more', async t => {
  const mirror = new Mirror(t.testdir())
  const machine = await TestMachine.make(blocksOf([1, 2, 3]), {
    slotBytes: 1 << 20,
    trusted: mirror.rootDocument(),
  })
  t.teardown(() => rm(machine.folder, { recursive: true }))
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf([1, 2, 4]) })])
  const update = async () => {
    const engine = await machine.engine()
    await engine.check({ isOnDemand: true, from: mirror.folder })
    return engine.status
  }
  const line = { at: 'x', slot: 'b', version: '1.1.0', reason: 'the gateway does not answer', isUnsure: true }
  await machine.write('var/lib/update_engine/boots.jsonl', `${JSON.stringify(line)}\n`)
  let status = await update()
  for (const willRetry of [true, true, undefined]) {
    t.match(status, { operation: 'UPDATED_NEED_REBOOT' })
    t.equal(await machine.boot({ isHealthy: false }), '1.1.0')
    await machine.write('esp/grub/grubenv', encodeState(markBad(await machine.slots(), 'b')))
    t.equal(await machine.boot(), '1.0.0')
    status = await update()
    const outcome = JSON.parse(
      await readFile(join(machine.folder, 'var/lib/update_engine/outcome.json'), 'utf8'),
    )
    t.strictSame([outcome.outcome, outcome.willRetry], ['fell-back', willRetry])
  }
  t.match(status, { operation: 'IDLE', reason: /1\.1\.0 has failed here before \(the gateway/ })
})
