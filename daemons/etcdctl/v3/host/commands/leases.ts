import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CallError, isError } from '#lib/etcd/v3/failure.ts'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { keepAlive, renewLease } from '#lib/etcd/v3/host/lease.ts'
import { boolFlag } from '../../../command.ts'
import { messageOf } from '../../../exit.ts'
import { badArguments, describe, EXIT, fail } from '../../exit.ts'
import { parseId } from '../../requests.ts'
import { parseInteger } from '../../text.ts'
import {
  grantView,
  leaseId,
  leasesView,
  renewalView,
  revokeView,
  timeToLiveView,
} from '../../views/leases.ts'
import type { Call, Command } from '../call.ts'

export const LEASE_COMMANDS: Command = {
  name: 'lease',
  usage: 'grant, renew, show and revoke leases',
  commands: [
    { name: 'grant', usage: 'make a lease', operands: '<seconds>', run: grant },
    { name: 'revoke', usage: 'end a lease and delete its keys', operands: '<leaseID>', run: revoke },
    {
      name: 'keep-alive',
      usage: 'renew a lease until Ctrl-C',
      operands: '<leaseID>',
      flags: [boolFlag('once', 'renew it once')],
      run: renew,
    },
    {
      name: 'timetolive',
      usage: 'show how long a lease has left',
      operands: '<leaseID>',
      flags: [boolFlag('keys', 'show its keys too')],
      run: timeToLive,
    },
    {
      name: 'list',
      usage: 'list the leases',
      run: async call =>
        await call.show(leasesView(await call.ask(Lease.method.leaseLeases, {}).catch(unreached))),
    },
  ],
}

async function grant(call: Call): Promise<void> {
  const [seconds] = call.operands('lease grant command needs TTL argument', 1)
  let TTL: bigint
  try {
    TTL = parseInteger(seconds!, 10)
  } catch (error) {
    throw badArguments(`bad TTL (${messageOf(error)})`)
  }
  await call.show(grantView(await call.ask(Lease.method.leaseGrant, { TTL }).catch(failedTo('grant'))))
}

async function revoke(call: Call): Promise<void> {
  const ID = idOf(call, 'lease revoke command needs 1 argument')
  await call.show(revokeView(ID, await call.ask(Lease.method.leaseRevoke, { ID }).catch(failedTo('revoke'))))
}

async function timeToLive(call: Call): Promise<void> {
  const ID = idOf(call, 'lease timetolive command needs lease ID as argument')
  const keys = call.flags.on('keys')
  await call.show(
    timeToLiveView(await call.ask(Lease.method.leaseTimeToLive, { ID, keys }).catch(unreached), keys),
  )
}

async function renew(call: Call): Promise<number> {
  const id = idOf(call, 'lease keep-alive command needs lease ID as argument')
  const client = await call.client()
  if (call.flags.on('once')) {
    await call.show(renewalView(await renewLease(client, id).catch(unreached)))
    return EXIT.success
  }
  const signal = call.io.interrupt()
  try {
    for await (const response of keepAlive(client, id, signal)) await call.show(renewalView(response))
  } catch (error) {
    if (signal.aborted) return EXIT.killed
    if (!isError(error, ERRORS.leaseNotFound)) unreached(error)
  }
  if (call.style.format === 'simple') await call.say(`lease ${leaseId(id)} expired or revoked.`)
  return EXIT.success
}

function idOf(call: Call, message: string): bigint {
  return parseId(call.operands(message, 1)[0]!, 'lease ID arg')
}

function failedTo(verb: string): (error: unknown) => never {
  return error => {
    throw error instanceof CallError
      ? fail(EXIT.error, error, `failed to ${verb} lease (${describe(error)})`)
      : error
  }
}

/** The original ends with the status of a bad connection here, whatever the error. */
function unreached(error: unknown): never {
  throw error instanceof CallError ? fail(EXIT.badConnection, error) : error
}
