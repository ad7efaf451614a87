import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CallError, isError } from '#lib/etcd/v3/failure.ts'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { AlarmType, Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { boolFlag, intFlag } from '../../../command.ts'
import { describe, EXIT, fail, warningOf } from '../../exit.ts'
import { durationOf } from '../../text.ts'
import { type Health, hashView, healthView, type Of, statusView } from '../../views/cluster.ts'
import type { Call, Command } from '../call.ts'
import { DATA_FLAGS, defragmentFiles } from './offline.ts'

const CLUSTER = boolFlag('cluster', 'all members, in place of the given endpoints')

export const ENDPOINT_COMMANDS: Command = {
  name: 'endpoint',
  usage: 'show the health, status or hash of each endpoint',
  commands: [
    {
      name: 'health',
      usage: 'check that each endpoint has a quorum and no alarm',
      flags: [CLUSTER],
      run: health,
    },
    {
      name: 'status',
      usage: 'show endpoint, id, version, size, is leader, is learner, term, index, applied index, errors',
      flags: [CLUSTER],
      run: status,
    },
    {
      name: 'hashkv',
      usage: "show the hash of each endpoint's history",
      flags: [CLUSTER, intFlag('rev', 'up to this revision')],
      run: hash,
    },
  ],
}

export const DEFRAG_COMMAND: Command = {
  name: 'defrag',
  usage: 'reclaim the space that compactions have freed, at each endpoint in turn',
  flags: [CLUSTER, ...DATA_FLAGS],
  run: defrag,
}

async function health(call: Call): Promise<void> {
  const all = await Promise.all((await endpointsOf(call)).map(endpoint => healthOf(call, endpoint)))
  await call.show(healthView(all))
  const unhealthy = all.filter(({ error }) => error !== undefined)
  if (call.style.format === 'simple')
    for (const { endpoint, error } of unhealthy)
      call.io.err(`${endpoint} is unhealthy: failed to commit proposal: ${error}\n`)
  if (unhealthy.length > 0) throw fail(EXIT.error, 'unhealthy cluster')
}

async function healthOf(call: Call, endpoint: string): Promise<Health> {
  const client = await call.connect({ endpoints: [endpoint] })
  let start = performance.now()
  let error: string | undefined
  try {
    await client.login()
    start = performance.now()
    await client.call(KV.method.range, { key: bytesOf('health') })
  } catch (failure) {
    // A refusal has passed through the quorum too.
    if (!isError(failure, ERRORS.permissionDenied)) error = describe(failure)
    call.io.err(warningOf(failure))
  }
  const took = durationOf(performance.now() - start)
  error ??= await client.call(Maintenance.method.alarm, {}, { isRepeatable: true }).then(
    ({ alarms }) =>
      alarms.length === 0
        ? undefined
        : `Active Alarm(s): ${alarms.map(({ alarm }) => `${AlarmType[alarm]} `).join('')}`,
    () => 'Unable to fetch the alarm list',
  )
  return { endpoint, took, error }
}

async function status(call: Call): Promise<number> {
  const { answers, failure } = await askEach(call, 'status', client =>
    client.call(Maintenance.method.status, {}),
  )
  await call.show(statusView(answers))
  return failure === undefined ? EXIT.success : EXIT.error
}

async function hash(call: Call): Promise<void> {
  const revision = BigInt(call.flags.number('rev'))
  const { answers, failure } = await askEach(call, 'hash', client =>
    client.call(Maintenance.method.hashKV, { revision }),
  )
  await call.show(hashView(answers))
  if (failure !== undefined) throw fail(EXIT.error, describe(failure))
}

async function defrag(call: Call): Promise<number> {
  if (call.flags.text('data-dir') !== '') {
    call.io.err('Use `etcdutl defrag` instead. The --data-dir is going to be decomissioned in v3.6.\n\n')
    return await defragmentFiles(call)
  }
  let status: number = EXIT.success
  for (const endpoint of await endpointsOf(call)) {
    try {
      await (await call.connect({ endpoints: [endpoint] })).call(Maintenance.method.defragment, {})
      await call.say(`Finished defragmenting etcd member[${endpoint}]`)
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      call.io.err(`${warningOf(error)}Failed to defragment etcd member[${endpoint}] (${describe(error)})\n`)
      status = EXIT.error
    }
  }
  return status
}

/** `askEach` asks all endpoints at once, so that those which are down cost one timeout together. */
async function askEach<T>(call: Call, what: string, ask: (client: V3Client) => Promise<T>) {
  const endpoints = await endpointsOf(call)
  const clients = await Promise.all(endpoints.map(endpoint => call.connect({ endpoints: [endpoint] })))
  const answers: Of<T>[] = []
  let failure: unknown
  for (const [at, result] of (await Promise.allSettled(clients.map(ask))).entries()) {
    const endpoint = endpoints[at]!
    if (result.status === 'fulfilled') answers.push({ endpoint, answer: result.value })
    else {
      failure = result.reason
      call.io.err(
        `${warningOf(failure)}Failed to get the ${what} of endpoint ${endpoint} (${describe(failure)})\n`,
      )
    }
  }
  return { answers, failure }
}

async function endpointsOf(call: Call): Promise<readonly string[]> {
  if (!call.flags.on('cluster')) return (await call.options()).endpoints
  const client = await call.client()
  // A member's own list needs no quorum, and these commands matter most when there is none.
  const { members } = await client.call(Cluster.method.memberList, {}).catch(error => {
    throw fail(
      EXIT.error,
      error,
      `failed to fetch endpoints from etcd cluster member list: ${describe(error)}`,
    )
  })
  return members.flatMap(({ clientURLs }) => clientURLs)
}
