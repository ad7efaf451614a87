import type { FileHandle } from 'node:fs/promises'
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { Appender } from './appender.ts'

/** Returns an appender on a file whose flushes end when the test says so. */
async function opened() {
  const [told, flushes] = [[] as number[], [] as PromiseWithResolvers<void>[]]
  const file = {
    write: async (_, __, bytesWritten: number) => ({ bytesWritten }),
    datasync: () => flushes[flushes.push(Promise.withResolvers()) - 1].promise,
    close: async () => {},
  } as unknown as FileHandle
  const out = new Appender(frames => told.push(frames))
  await out.goOnIn(async () => file)
  return { out, file, told, flushes }
}

t.test('frames are taken during a flush, and acknowledged only by one that has begun after them', async t => {
  const { out, told, flushes } = await opened()
  for (const frame of [Buffer.from('a'), Buffer.from('b'), undefined]) await out.add(frame)
  t.strictSame([told, flushes.length, out.bytes], [[], 1, 2])
  flushes[0].resolve()
  await turn()
  t.strictSame(told, [1])
  flushes[1].resolve()
  await turn()
  await out.add(undefined)
  t.strictSame([told, flushes.length], [[1, 3, 4], 2])
})

t.test('nothing is acknowledged after a flush has failed', async t => {
  const { out, file, told, flushes } = await opened()
  await out.add(Buffer.from('a'))
  flushes[0].reject(new Error('no space'))
  await turn()
  await t.rejects(out.add(undefined), /no space/)
  await t.rejects(
    out.goOnIn(async () => file),
    /no space/,
  )
  t.strictSame(told, [])
})
