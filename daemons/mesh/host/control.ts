// /run/mesh.sock: the commands of meshctl, and the instances for other programs.

import { hash } from 'node:crypto'
import { once } from 'node:events'
import { describeFailure, UserError } from '#lib/errors.ts'
import { openingText } from '#lib/firewall/policy.ts'
import { HttpServer } from '#lib/http/host/server.ts'
import type { Response } from '#lib/http/response.ts'
import { withHandshakes } from '../core/status.ts'
import { type Answers, COMMANDS_PATH, decodeRequest, type Request } from '../ctl/protocol.ts'
import { readDevice, readDropped, readRefused, readStrangers } from '../kernel/host/kernel.ts'
import { clusterAddresses, etcdMembersAt } from '../units/host/cluster.ts'
import { afterOf, LIMITS, reply, replyJson } from './http.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

const INSTANCES_PATH = '/v1/instances'
const WATCH_MS_MAX = 30_000
const DRAIN_MS_MAX = 10_000
/** Docker gets 30 s for a listing. */
const FILTER_MS_MAX = 45_000
const LEASE_MS_MAX = 60_000
/** Other machines should route a new block before its first container starts, but Docker must not wait long for them. */
const BLOCK_HEARD_MS_MAX = 2_000
/** WireGuard gives a session up at this age. */
const SESSION_MS = 180_000
/** All watchers share the text of one view. */
const LISTS = new WeakMap<object, { rev: string; body: string }>()

/** `controlServer` returns the server of the socket, which does not listen yet. */
export function controlServer(world: World, member: Member): HttpServer {
  return new HttpServer({
    limits: LIMITS,
    onError: error => world.log(error.message),
    async onRequest({ method, path, query, body }, response) {
      await member.started
      if (response.isGone) return
      if (method === 'GET' && path === INSTANCES_PATH) return watchInstances(member, afterOf(query), response)
      if (method !== 'POST' || path !== COMMANDS_PATH)
        return replyJson(response, { message: `unknown request; try GET ${INSTANCES_PATH}` }, 404)
      const gone = new AbortController()
      response.onClose = () => gone.abort()
      try {
        replyJson(response, await run(decodeRequest(body.toString()), world, member, gone.signal))
      } catch (error) {
        const message = describeFailure(error)
        if (message !== undefined) replyJson(response, { message }, 409)
        else if (!gone.signal.aborted) throw error
      }
    },
  })
}

async function watchInstances(member: Member, after: string, response: Response): Promise<void> {
  // Just after a start, the list would tell a proxy that the instances of all other machines are gone.
  await member.settled
  const stop = (): void => {
    clearTimeout(timer)
    member.off('applied', check)
  }
  const check = (isLate = false): void => {
    const { rev, body } = listOf(member)
    if (rev === after && !isLate) return
    stop()
    reply(response, 200, body)
  }
  const timer = setTimeout(check, WATCH_MS_MAX, true)
  response.onClose = stop
  member.on('applied', check)
  check()
}

/** The revision is a hash of the instances, so it stays the same across a restart of the daemon. */
function listOf({ network }: Member): { rev: string; body: string } {
  const listed = network.instances()
  const known = LISTS.get(listed)
  if (known !== undefined) return known
  const instances = JSON.stringify(listed)
  const rev = hash('sha256', instances).slice(0, 16)
  const list = { rev, body: `{"rev":"${rev}","instances":${instances}}\n` }
  LISTS.set(listed, list)
  return list
}

async function run(
  request: Request,
  world: World,
  member: Member,
  signal: AbortSignal,
): Promise<Answers[Request['kind']]> {
  const { network } = member
  const spread = (timeoutMs: number) => {
    member.takeFromNetwork()
    return member.command<'heard'>({ kind: 'wait', timeoutMs })
  }
  member.expectReady()
  switch (request.kind) {
    case 'status':
      return await status(world, member)
    case 'names': {
      const { self, peers } = member.view
      const machines = Object.fromEntries([self, ...peers].map(({ machine, name }) => [machine, name]))
      return { instances: network.instances(), machines }
    }
    case 'remove':
      return await remove(request, world, member)
    case 'close':
      return await close(request.force, world, member)
    case 'drain':
    case 'undrain':
      if (request.kind === 'undrain') await network.undrain(request.container)
      else await network.drain(request.container, request.isStarting === true)
      return await spread(DRAIN_MS_MAX)
    case 'filter':
      return await untilFiltered(request.container, member, signal)
    case 'docker':
    case 'flannel': {
      const lease =
        request.kind === 'docker'
          ? await network.leaseForDocker(AbortSignal.any([signal, AbortSignal.timeout(LEASE_MS_MAX)]))
          : await network.leaseForFlannel(signal)
      await spread(BLOCK_HEARD_MS_MAX)
      return lease
    }
    default:
      return await member.command<'secret' | 'changed' | 'allowed' | 'guest' | 'heard'>(request)
  }
}

/** Docker's event for a new container brings a listing, and each listing an apply. */
async function untilFiltered(id: string, member: Member, gone: AbortSignal): Promise<Answers['filter']> {
  const late = AbortSignal.timeout(FILTER_MS_MAX)
  const signal = AbortSignal.any([gone, late])
  while (!member.network.filters(id))
    await once(member, 'applied', { signal }).catch(error => {
      if (!late.aborted) throw error
      throw new UserError("the container's networks are not in the firewall yet", 'see meshctl status')
    })
  return {}
}

async function status({ tool }: World, member: Member): Promise<Answers['status']> {
  const result = await member.command<'status'>({ kind: 'status' })
  const warnings = [...member.network.warnings(), ...member.policy.warnings]
  const policy = member.firewall
  const firewall = Promise.all([
    readStrangers(tool),
    readDropped(tool),
    policy.closed ? readRefused(tool) : [],
  ])
  const [read, { tunnels }] = await Promise.all([
    orWarn(firewall, 'cannot read the firewall', warnings),
    readDevice(tool),
  ])
  const [seen = [], dropped, refused = []] = read ?? []
  const sessions = tunnels.filter(({ handshakeAt }) => Date.now() - 1000 * handshakeAt < SESSION_MS)
  const { members, peers } = member.view
  const reached = peers.filter(peer => sessions.some(({ key }) => key === peer.key)).map(peer => peer.address)
  return {
    ...result,
    status: withHandshakes(result.status, reached),
    strangers: seen.filter(address => !members.includes(address)),
    ...(dropped && { dropped }),
    firewall: { ...policy, open: policy.open.map(openingText), refused },
    warnings,
  }
}

/** The removal counts without etcd; what needs etcd only adds warnings. */
async function remove(
  request: Request & { kind: 'remove' },
  { root, tool }: World,
  member: Member,
): Promise<Answers['remove']> {
  const result = await member.command<'changed'>(request)
  const machines = result.removed.filter(({ guest }) => !guest)
  const warnings: string[] = []
  if (machines.length === 0) return { ...result, etcdMembers: [], warnings }
  const addresses = machines.flatMap(({ addresses }) => addresses)
  const release = ({ key, name, addresses }: (typeof machines)[number]) =>
    orWarn(member.network.release({ key, address: addresses[0]! }), name, warnings)
  const [ids] = await Promise.all([
    orWarn(etcdMembersAt(addresses, root, tool), 'cannot tell whether etcd still lists it', warnings),
    ...machines.map(release),
  ])
  return { ...result, etcdMembers: ids ?? [], warnings }
}

async function close(force: boolean, { root, tool }: World, member: Member): Promise<Answers['close']> {
  if (force) return await member.command<'heard'>({ kind: 'close', force, cluster: [], strangers: {} })
  const warnings: string[] = []
  const cluster = await orWarn(
    clusterAddresses(root, tool),
    'cannot list the machines of etcd and fleet',
    warnings,
  )
  if (cluster === undefined) throw new UserError(warnings[0]!, 'start etcd, or close with --force')
  const { self, peers } = member.view
  const strangers: Record<string, readonly string[]> = { [self.address]: await readStrangers(tool) }
  const ask = async ({ address }: { address: string }): Promise<void> => {
    const seen = await member.poller.strangers(address)
    if (seen !== undefined) strangers[address] = seen
  }
  await Promise.all(peers.filter(({ state }) => state !== 'guest').map(ask))
  return await member.command<'heard'>({ kind: 'close', force, cluster, strangers })
}

/** `orWarn` turns an expected failure into a warning. */
async function orWarn<T>(work: Promise<T>, what: string, warnings: string[]): Promise<T | undefined> {
  try {
    return await work
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    warnings.push(`${what}: ${line}`)
    return undefined
  }
}
