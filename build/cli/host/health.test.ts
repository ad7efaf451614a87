import t from 'tap'
import { Ssh } from '../../vm/machine/host/ssh.ts'
import { askHealth } from './health.ts'

const HEALTHY = 'member 1 is healthy: got healthy result from http://172.17.8.101:2379\ncluster is healthy\n'
const HOUR_MS = 3_600_000
const { signal } = new AbortController()

t.test('a slow guest is asked once', async t => {
  const bounds = []
  const exec = async (_, { timeoutMs }) => {
    bounds.push(timeoutMs)
    return { stdout: HEALTHY, stderr: '', code: 0 }
  }
  t.equal(await askHealth({ exec }, 1, { timeoutMs: HOUR_MS, signal }), HEALTHY)
  t.equal(bounds.length, 1)
  t.ok(bounds[0] > HOUR_MS / 2, 'the question has the time that is left')
})

t.test('an interruption ends the question, and the answer before it is kept', async t => {
  const stop = new AbortController()
  const scripts = ['echo cluster is degraded; exit 5', 'exec sleep 3600']
  const command = () => {
    if (scripts.length === 1) setImmediate(() => stop.abort())
    return { file: '/bin/sh', args: ['-c', scripts.shift()], env: {} }
  }
  const ssh = new Ssh(t.testdir(), { command }, { user: 'core', port: 1 })
  t.equal(await askHealth(ssh, 1, { timeoutMs: HOUR_MS, signal: stop.signal }), 'cluster is degraded\n')
  t.same(scripts, [])
})
