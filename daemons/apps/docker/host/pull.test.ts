import { appendFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { runDocker } from '#lib/apps/images/host/command.ts'
import { pullImage } from './pull.ts'

const HOUR_MS = 3_600_000
const DIGEST = `sha256:${'a'.repeat(64)}`

/** Each sleep passes at once. `onTime` hears the hours, and may move the work on. */
function clockOf(onTime) {
  let nowMs = 0
  return {
    now: () => nowMs,
    async sleep(ms, signal) {
      await pause(1)
      if (signal.aborted) return
      nowMs += ms
      onTime(nowMs / HOUR_MS)
    },
  }
}

t.test('a silent `docker pull` goes on while its download grows, and is ended an hour later', async t => {
  const downloads = t.testdir()
  const clock = clockOf(hours => hours <= 3 && appendFileSync(`${downloads}/GetImageBlob1`, 'x'))
  const options = {
    command: ['sh', '-c', 'exec sleep 60'],
    progress() {},
    signal: new AbortController().signal,
  }
  await t.rejects(pullImage('web:1', { ...options, clock, downloads }), {
    message: 'cannot pull web:1: it has made no progress for 60 minutes',
  })
  t.equal(clock.now() / HOUR_MS, 4)
})

t.test("a pull by Docker's API goes on while it has events", async t => {
  let tick = Promise.withResolvers()
  const clock = clockOf(() => tick.resolve())
  const docker = {
    async *pull(_reference, _login, signal) {
      for (; clock.now() < 3 * HOUR_MS; tick = Promise.withResolvers()) {
        signal.addEventListener('abort', tick.resolve)
        await tick.promise
        signal.removeEventListener('abort', tick.resolve)
        signal.throwIfAborted()
        yield { id: 'layer', status: 'Downloading' }
      }
      yield { status: `Digest: ${DIGEST}` }
    },
  }
  const options = { docker, login: { username: 'me' }, progress() {}, signal: new AbortController().signal }
  t.equal(await pullImage('web:1', { ...options, clock, downloads: t.testdir() }), DIGEST)
})

t.test('`docker load` goes on while its archive arrives, and is ended an hour later', async t => {
  let tick = Promise.withResolvers()
  const clock = clockOf(hours => hours <= 3 && tick.resolve())
  async function* input() {
    for (; ; tick = Promise.withResolvers()) {
      await tick.promise
      yield Buffer.from('x')
    }
  }
  await t.rejects(runDocker({ words: ['sh', '-c', 'exec cat'], clock }, ['load'], { input: input() }), {
    message: 'docker load has made no progress for 60 minutes',
  })
  t.equal(clock.now() / HOUR_MS, 4)
})
