// Who belongs to the cluster in the eyes of etcd and fleet.

import { lookup } from 'node:dns/promises'
import { UserError } from '#lib/errors.ts'
import { ApiError, ErrorCode, hasCode, storeSentence } from '#lib/etcd/errors.ts'
import type { KeyConnection } from '#lib/etcd/host/open.ts'
import type { Member } from '#lib/etcd/types.ts'
import { decodeMachine } from '#lib/fleet/registry/codec.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import { type Environment, urlsIn } from '../environment.ts'
import { storeSettings } from '../store.ts'
import { fleetEnvironment } from './environment.ts'
import { openStore } from './store.ts'

const STORE_MS_MAX = 10_000
const FLEET_PREFIX = '/_coreos.com/fleet/'

/** `clusterAddresses` returns the addresses of etcd's members and of fleet's machines, but no loopback. @throws UserError */
export async function clusterAddresses(root: string, tool: Tool): Promise<string[]> {
  const env = await fleetEnvironment(root, tool)
  return await withStore(env, async (client, signal) => {
    const members = await Promise.all((await client.members(signal)).map(addressesOf))
    const machines = await fleetAddresses(client, new Keys(env.FLEET_ETCD_KEY_PREFIX ?? FLEET_PREFIX), signal)
    return [...new Set([...members.flat(), ...machines])]
      .filter(address => !address.startsWith('127.'))
      .sort()
  })
}

/** `etcdMembersAt` returns the IDs of etcd's members that have one of these addresses. @throws UserError */
export async function etcdMembersAt(
  addresses: readonly string[],
  root: string,
  tool: Tool,
): Promise<string[]> {
  return await withStore(await fleetEnvironment(root, tool), async (client, signal) => {
    const members = await client.members(signal)
    const places = await Promise.all(members.map(addressesOf))
    return members.filter((_, at) => places[at]!.some(place => addresses.includes(place))).map(({ id }) => id)
  })
}

/** A name that does not resolve stays as it is, so that a message can show it. */
async function addressesOf({ peerURLs }: Member): Promise<string[]> {
  const resolve = async ({ hostname }: URL): Promise<string> =>
    (await lookup(hostname, { family: 4 }).catch(() => undefined))?.address ?? hostname
  return await Promise.all(peerURLs.flatMap(urlsIn).map(resolve))
}

async function fleetAddresses(client: KeyConnection, keys: Keys, signal: AbortSignal): Promise<string[]> {
  try {
    const { node } = await client.keys.get(keys.machines, { recursive: true }, signal)
    return (node.nodes ?? [])
      .flatMap(machine => machine.nodes ?? [])
      .filter(({ key }) => key.endsWith('/object'))
      .flatMap(({ key, value }) => decodeMachine(key, value, new Map())?.ip || [])
  } catch (error) {
    if (hasCode(error, ErrorCode.keyNotFound)) return []
    throw error
  }
}

async function withStore<T>(
  env: Environment,
  use: (client: KeyConnection, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const client = await openStore(storeSettings(env, 'FLEET'))
  try {
    return await use(client, AbortSignal.timeout(STORE_MS_MAX))
  } catch (error) {
    const sentence = error instanceof ApiError ? `etcd refuses: ${error.message}` : storeSentence(error)
    throw sentence === undefined ? error : new UserError(sentence)
  } finally {
    client.close()
  }
}
