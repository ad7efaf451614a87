// A script stands in for systemd-notify on a busy machine.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { tellSystemd } from './notify.ts'

const patience = { triesMax: 3, tryMsMax: 60_000, pauseMs: 1 }
const FAILURE = 'cannot tell systemd READY=1: systemd-notify exited with 1'

/** The script succeeds from its `heardAt`th run on. */
function manager(t: Test, heardAt: number) {
  const folder = mkdtempSync(join(tmpdir(), 'orlop-notify-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const script = `#!/bin/sh\necho "$*" >> "$NOTIFY_SOCKET"\n[ $(wc -l < "$NOTIFY_SOCKET") -ge ${heardAt} ]\n`
  writeFileSync(join(folder, 'systemd-notify'), script, { mode: 0o755 })
  const env = { NOTIFY_SOCKET: join(folder, 'calls'), PATH: `${folder}:${process.env.PATH}` }
  return { env, calls: () => readFileSync(env.NOTIFY_SOCKET, 'utf8').trim().split('\n') }
}

t.test('it repeats the message until it is heard, within the bound', async t => {
  for (const [heardAt, expected] of [
    [1, []],
    [3, [`${FAILURE}; trying again`, 'systemd received READY=1 on attempt 3']],
    [4, [`${FAILURE}; trying again`, `${FAILURE}; gave up after 3 tries: restart the unit`]],
  ] as const) {
    const { env, calls } = manager(t, heardAt)
    const lines: string[] = []
    await tellSystemd('READY=1', line => lines.push(line), { env, patience })
    t.strictSame(lines, expected)
    t.strictSame(calls(), Array(Math.min(heardAt, 3)).fill(`--pid=${process.pid} READY=1`))
  }
})

t.test('a program that stops does not say later that it is ready', async t => {
  const { env, calls } = manager(t, 2)
  const stop = new AbortController()
  await tellSystemd('READY=1', () => stop.abort(), { env, patience, signal: stop.signal })
  t.equal(calls().length, 1)
})

t.test('the program is missing, or nobody asked', async t => {
  const lines: string[] = []
  await tellSystemd('READY=1', line => lines.push(line), { env: { PATH: '/none' }, patience })
  t.strictSame(lines, [])
  await tellSystemd('READY=1', line => lines.push(line), {
    env: { PATH: '/none', NOTIFY_SOCKET: '/none' },
    patience,
  })
  t.match(lines.at(-1), 'ENOENT; gave up after 3 tries')
})
