import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Test } from 'tap'
import { ClientAgent, request } from '#lib/http/host/client.ts'
import { findOriginalsV3 } from '../../compat/lib/programs.ts'
import { ownFolder, Place, until } from '../lib/program.ts'

const TIMEOUT_MS = 30_000
/** The limit of a test. Members start slowly on a busy host. */
export const TEST_MS = 180_000
/** The cheapest hashes keep the tests short. */
export const CHEAP = ['--bcrypt-cost', '4']

export interface Answer {
  status: number
  body: string
}

/** `b64` writes a key or a value for the gateway. */
export function b64(text: string): string {
  return Buffer.from(text, 'latin1').toString('base64')
}

/** `post` sends one request to the gateway. A text is sent as it is. */
export async function post(
  place: Place,
  path: string,
  body: object | string = '',
  token?: string,
): Promise<Answer> {
  const agent = new ClientAgent({ tls: place.tls })
  const answer = await request({
    url: `${place.clientUrl}/v3/${path}`,
    method: 'POST',
    body: typeof body === 'string' ? body : JSON.stringify(body),
    headers: token === undefined ? {} : { Authorization: token },
    timeoutMs: TIMEOUT_MS,
    agent,
  }).finally(() => agent.close())
  return { status: answer.status, body: answer.body.toString() }
}

/** `outcome` gives 'ok', or the message of the error. */
export async function outcome(...args: Parameters<typeof post>): Promise<string> {
  const { status, body } = await post(...args)
  return status === 200 ? 'ok' : JSON.parse(body).message.replace('etcdserver: ', '')
}

/** `must` gives the response, and throws if the request fails. */
export async function must(...args: Parameters<typeof post>): Promise<Record<string, unknown>> {
  const { status, body } = await post(...args)
  if (status !== 200) throw new Error(`${args[1]}: ${status} ${body}`)
  return JSON.parse(body)
}

/** `logIn` gives a token. */
export async function logIn(place: Place, name: string, password = 'pw'): Promise<string> {
  return (await must(place, 'auth/authenticate', { name, password })).token as string
}

/** `enableAuth` adds root, and ann with the role r for the prefix a. Both have the password pw. */
export async function enableAuth(place: Place): Promise<void> {
  for (const name of ['root', 'ann']) await must(place, 'auth/user/add', { name, password: 'pw' })
  await must(place, 'auth/role/add', { name: 'r' })
  const perm = { permType: 'READWRITE', key: b64('a'), range_end: b64('b') }
  await must(place, 'auth/role/grant', { name: 'r', perm })
  await must(place, 'auth/user/grant', { user: 'root', role: 'root' })
  await must(place, 'auth/user/grant', { user: 'ann', role: 'r' })
  await must(place, 'auth/enable')
}

/** `serving` waits until a member does linearizable reads of v3, or refuses them for want of a user. */
export async function serving(place: Place): Promise<void> {
  await until(`v3 at ${place.name}`, async () => {
    const found = await outcome(place, 'auth/status')
    if (found !== 'ok' && found !== 'user name is empty') throw new Error(found)
    return true
  })
}

/** `startBoth` starts a single member of the original and one of ours. */
export async function startBoth(t: Test, flags: readonly string[] = []): Promise<[Place, Place]> {
  const folder = await ownFolder(t)
  const [original, ours] = [new Place('m', `${folder}/original`), new Place('m', `${folder}/ours`)]
  const flagsOf = (place: Place) => ['--initial-cluster', place.entry, ...CHEAP, ...flags]
  ours.start(t, flagsOf(ours))
  const { server } = await findOriginalsV3()
  const child = spawn(server, [...original.flags, ...flagsOf(original)], { stdio: 'ignore', env: {} })
  const closed = once(child, 'close')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await closed
  })
  await Promise.all([serving(original), serving(ours)])
  return [original, ours]
}
