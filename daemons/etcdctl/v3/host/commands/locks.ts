import { once } from 'node:events'
import { create } from '@bufbuild/protobuf'
import { KV, RangeResponseSchema } from '#lib/etcd/v3/generated/kv_pb.js'
import { Election, observe } from '#lib/etcd/v3/host/election.ts'
import { Session } from '#lib/etcd/v3/host/lease.ts'
import { Mutex } from '#lib/etcd/v3/host/mutex.ts'
import { textOf } from '#lib/etcd/v3/keys.ts'
import { boolFlag, intFlag } from '../../../command.ts'
import { badArguments, describe, EXIT, fail } from '../../exit.ts'
import { getView } from '../../views/keys.ts'
import type { Call, Command } from '../call.ts'

const SESSION_SECONDS = 60

export const LOCK_COMMAND: Command = {
  name: 'lock',
  usage: 'hold a lock until Ctrl-C, or while a command runs',
  operands: '<name> [-- command [args...]]',
  description: ['The command gets ETCD_LOCK_KEY and ETCD_LOCK_REV, and its status becomes that of etcdctl.'],
  flags: [{ ...intFlag('ttl', 'seconds for which the lock outlives a crash'), default: '10' }],
  run: lock,
}

export const ELECT_COMMAND: Command = {
  name: 'elect',
  usage: 'campaign in an election and lead until Ctrl-C, or follow its leaders',
  operands: '<name> [proposal]',
  flags: [boolFlag('listen', 'show each leader, without campaigning', 'l')],
  run: elect,
}

/** `endingOf` words how a program ended, as Go does. */
export function endingOf(end: number | string): string {
  return typeof end === 'number' ? `exit status ${end}` : `signal: ${end}`
}

async function lock(call: Call): Promise<void> {
  const usage = 'lock takes a lock name argument and an optional command to execute'
  const [name, file, ...words] = call.operands(usage, 1, Infinity)
  const ttl = call.flags.number('ttl')
  await withSession(call, ttl > 0 ? ttl : SESSION_SECONDS, async (session, signal) => {
    const mutex = new Mutex(session, name!)
    const revision = await mutex.lock(signal)
    if (file === undefined) return await hold(call, session, mutex.key, signal, 'session expired')
    const warn = (): void =>
      call.warn(`the lock is lost while ${file} still runs: ${describe(session.ended.reason)}`)
    session.ended.addEventListener('abort', warn)
    const end = await call.io
      .run(file, words, { ETCD_LOCK_KEY: textOf(mutex.key), ETCD_LOCK_REV: String(revision) })
      .finally(() => session.ended.removeEventListener('abort', warn))
    if (end !== 0) throw fail(typeof end === 'number' ? end : EXIT.error, endingOf(end))
  })
}

async function elect(call: Call): Promise<void> {
  const usage = 'elect takes one election name argument and an optional proposal argument'
  const [name, proposal] = call.operands(usage, 1, 2)
  if (call.flags.on('listen') !== (proposal === undefined))
    throw badArguments(
      proposal === undefined ? 'no proposal argument but -l not set' : 'proposal given but -l is set',
    )
  if (proposal === undefined) return await listen(call, name!)
  await withSession(call, SESSION_SECONDS, async (session, signal) => {
    const election = new Election(session, name!)
    await election.campaign(proposal, signal)
    await hold(call, session, election.key, signal, 'elect: session expired')
  })
}

async function listen(call: Call, name: string): Promise<void> {
  const client = await call.client()
  const signal = call.io.termination()
  try {
    for await (const { header, kv } of observe(client, name, signal))
      await call.show(getView(create(RangeResponseSchema, { header, kvs: [kv] })))
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

/** Revoking the lease at the end deletes the key, and so passes on the lock or the lead. */
async function withSession(
  call: Call,
  ttlSeconds: number,
  work: (session: Session, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const client = await call.client()
  const signal = call.io.termination()
  const session = await Session.open(client, ttlSeconds, { signal })
  try {
    await work(session, signal)
  } finally {
    await session
      .close()
      .catch(error => call.warn(`the key stays until its lease expires: ${describe(error)}`))
  }
}

async function hold(call: Call, session: Session, key: Uint8Array, signal: AbortSignal, lost: string) {
  const response = await call.ask(KV.method.range, { key })
  if (response.kvs.length === 0) throw fail(EXIT.error, lost)
  await call.show(getView(response))
  const either = AbortSignal.any([signal, session.ended])
  if (!either.aborted) await once(either, 'abort')
  if (!signal.aborted) throw fail(EXIT.error, lost)
}
