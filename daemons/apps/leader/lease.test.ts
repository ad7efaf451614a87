import t from 'tap'
import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Lease } from './lease.ts'

t.test('a refusal by etcd is told once, and a lost race not at all', async t => {
  const linesAfter = async code => {
    const lines = []
    const keys = {
      get: () => Promise.reject(new EtcdError(ErrorCode.keyNotFound, '', '', 1)),
      set: () => Promise.reject(new EtcdError(code, 'denied', '', 1)),
    }
    const lease = new Lease('rollout', { keys, clock, machineId: 'a', log: line => lines.push(line) })
    for (const _ of [1, 2]) await lease.tend(new AbortController().signal)
    t.equal(lease.isHeld, false)
    return lines
  }
  t.strictSame(await linesAfter(ErrorCode.alreadyExists), [])
  t.strictSame(await linesAfter(ErrorCode.unauthorized), [
    "etcd refuses /_orlop/lease/rollout: denied; roll-outs wait until fleet's user can write it",
  ])
})

t.test('the lease of another is taken only if that is unreachable, and has missed a renewal', async t => {
  const writesAt = async (ttl, isUnreachable) => {
    const writes = []
    const keys = {
      get: async (_, { withTtl }) => ({ node: { value: 'b', modifiedIndex: 7, ttl: withTtl ? ttl : 0 } }),
      set: async (_key, _value, options) => void writes.push(options),
    }
    const lease = new Lease('rollout', {
      keys,
      clock,
      machineId: 'a',
      log() {},
      isUnreachable: () => isUnreachable,
    })
    for (const _ of [1, 2]) await lease.tend(new AbortController().signal)
    return writes
  }
  t.strictSame(await writesAt(19, true), [{ ttlSeconds: 30, prevIndex: 7 }])
  t.strictSame(await writesAt(21, true), [])
  t.strictSame(await writesAt(1, false), [])
})
