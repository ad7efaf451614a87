// Real HAProxy, ss and TCP when a machine falls silent. lib/cut-inside.ts has the scene.

import t from 'tap'
import { runTool } from '#lib/host/run.ts'
import { findIngress } from '../compat/lib/ingress.ts'
import { patience } from '../lib/pace.ts'
import { canUnshare, openNetworkTools } from '../mesh/lib/namespace.ts'

const skip = canUnshare ? false : 'this user cannot create network namespaces'

t.setTimeout(patience(300_000))

t.test('connections to a dead machine end, and no others', { skip }, async t => {
  // The namespace can download nothing.
  await Promise.all([findIngress(), openNetworkTools()])
  const inside = [process.execPath, `${import.meta.dirname}/lib/cut-inside.ts`]
  const words = ['--user', '--map-root-user', '--net', ...inside]
  const ended = JSON.parse(`${await runTool('unshare', words, { timeoutMs: patience(120_000) })}`)
  t.strictSame(Object.keys(ended).sort(), [
    ...['WebSocket', 'request', 'subscriber', 'upload'].map(kind => `dead ${kind}`),
    ...['WebSocket', 'request', 'subscriber'].map(kind => `unnoticed ${kind}`),
  ])
  for (const [name, seconds] of Object.entries<number>(ended))
    t.ok(seconds > 10 && seconds < 30, `${name}: after ${seconds.toFixed(1)} s`)
})
