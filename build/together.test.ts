import { once } from 'node:events'
import t from 'tap'
import { together } from './together.ts'

t.test('work goes on side by side and gives its results by name', async t => {
  const { promise, resolve } = Promise.withResolvers<string>()
  const results = await together(undefined, {
    waits: () => promise,
    helps: async () => {
      resolve('what the other waited for')
      return 7
    },
  })
  t.strictSame(results, { waits: 'what the other waited for', helps: 7 })
})

t.test('the first failure stops the others, and is told when they have ended', async t => {
  let ended = false
  const failure = new Error('no room')
  const failed = together(undefined, {
    fails: async () => {
      throw failure
    },
    works: async signal => {
      if (!signal.aborted) await once(signal, 'abort')
      await new Promise(setImmediate)
      ended = true
      signal.throwIfAborted()
    },
  })
  await t.rejects(failed, failure)
  t.ok(ended)
})

t.test('who asked for the work can stop it', async t => {
  const controller = new AbortController()
  const reason = new Error('interrupted')
  const stopped = together(controller.signal, {
    works: async signal => {
      controller.abort(reason)
      signal.throwIfAborted()
    },
  })
  await t.rejects(stopped, reason)
})
