import t from 'tap'
import { parseFlags } from '#lib/cli/flags.ts'
import { applyVariables, GLOBAL_FLAGS } from './settings.ts'

function timeouts(words, env) {
  const { flags } = parseFlags(GLOBAL_FLAGS, words)
  applyVariables(flags, { ETCDCTL_API: '3', ...env })
  return [flags.number('command-timeout'), flags.number('dial-timeout'), flags.given('command-timeout')]
}

t.test('a time factor stretches the defaults, and nothing that the user has set', async t => {
  const slow = { ORLOP_TIME_FACTOR: '6\n' }
  t.strictSame(timeouts([], slow), [30_000, 12_000, false])
  t.strictSame(timeouts(['--command-timeout=1s'], { ...slow, ETCDCTL_DIAL_TIMEOUT: '3s' }), [
    1000,
    3000,
    true,
  ])
  for (const ORLOP_TIME_FACTOR of [undefined, '', '0', '-2', 'slow', '1e9'])
    t.strictSame(timeouts([], { ORLOP_TIME_FACTOR }), [5000, 2000, false])
})
