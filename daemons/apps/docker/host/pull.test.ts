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

/** Pulls from a Docker that sends these events at each try, and then nothing until `endsAtMs`. */
function pullOf(t, events, { endsAtMs = Number.POSITIVE_INFINITY, growsUntilMs = 0 } = {}) {
  const [downloads, lines] = [t.testdir(), []]
  let nowMs = 0
  const clock = {
    now: () => nowMs,
    async sleep(ms, signal) {
      // Only the shortest sleeps move the time, and the longer ones wait for it.
      const until = nowMs + ms
      do await pause(1)
      while (ms > 5_000 && nowMs < until && !signal.aborted)
      if (signal.aborted || ms > 5_000) return
      nowMs = until
      if (nowMs < growsUntilMs) appendFileSync(`${downloads}/GetImageBlob1`, 'x')
    },
  }
  const docker = {
    async *pull(_reference, _login, signal) {
      yield* events.map(event => ({ id: 'layer', ...event }))
      while (nowMs < endsAtMs) await pause(1, undefined, { signal })
      yield { status: `Digest: ${DIGEST}` }
    },
  }
  const options = { docker, progress: line => lines.push(line), signal: new AbortController().signal }
  return { clock, lines, digest: pullImage('web:1', { ...options, clock, downloads }) }
}

const DOWNLOADING = { status: 'Downloading', progressDetail: { current: 2e6, total: 9e6 } }

t.test('a pull that stalls within a layer is tried again, and fails within two minutes', async t => {
  const { clock, lines, digest } = pullOf(t, [DOWNLOADING])
  const why = 'the registry has sent nothing for 45 s (at 2.0 of 9.0 MB, 0 of 1 layers)'
  await t.rejects(digest, { message: `cannot pull web:1: in each of 2 tries, ${why}` })
  const bytes = 'web:1: pulling, 2.0 of 9.0 MB, 0 of 1 layers'
  t.strictSame(lines, [bytes, `web:1: ${why}; trying again`, bytes])
  t.ok(clock.now() < 120_000)
})

t.test('a silent pull goes on while its download grows', async t => {
  t.equal(await pullOf(t, [DOWNLOADING], { endsAtMs: 300_000, growsUntilMs: 300_000 }).digest, DIGEST)
})

t.test('a silent pull goes on while it unpacks', async t => {
  t.equal(await pullOf(t, [DOWNLOADING, { status: 'Extracting' }], { endsAtMs: 300_000 }).digest, DIGEST)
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
