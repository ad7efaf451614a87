// fleetctl login and logout.

import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { DOCKER_HUB, readRegistry } from '#lib/apps/images/reference.ts'
import { type LoginBody, type LoginsBody, PASSWORD_BYTES_MAX } from '#lib/apps/shapes.ts'
import { describeFailure } from '#lib/errors.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { tabulate } from '../../table.ts'
import { jsonText, linesText } from '../text.ts'
import type { Appd } from './appd.ts'

const LOGIN_USAGE = 'login [REGISTRY] -u USER [--password-stdin], or fleetctl login [--json] for a list'

/** `login` stores a login for the cluster, or lists those that it has. */
export async function login(context: Context, appd: Appd): Promise<number> {
  const { flags, words, io } = context
  const isAsked = words.length > 0 || flags.given('username') || flags.on('password-stdin')
  if (!isAsked) return await list(context, appd)
  if (flags.on('list') || flags.on('json')) throw new Failure(`usage: fleetctl ${LOGIN_USAGE}`, 2)
  const [registry, username] = [registryIn(words, LOGIN_USAGE), flags.text('username')]
  if (username === '') throw new Failure('the user is missing; add -u USER', 2)
  if (!io.isTerminal && !flags.on('password-stdin') && !flags.on('dry-run'))
    throw new Failure('there is no terminal to ask on; pipe the password in, and add --password-stdin', 2)
  const old = await loginAt(registry, appd)
  const plan = `the cluster is to pull from ${registry} as ${username}${old ? `, in place of ${userOf(old)}` : ''}`
  // The prompt for the password is the question.
  if (!(await mayProceed(context, [plan]))) return 0
  const password = io.isTerminal
    ? await askPassword(`Password of ${username} at ${registry}: `)
    : await readInput()
  if (password === '') throw new Failure('the password is empty. Nothing was changed')
  await appd.lines(pathOf(registry), { username, password } satisfies LoginBody)
  io.out(linesText([`the cluster pulls from ${registry} as ${username}`]))
  return 0
}

/** `logout` removes a login of the cluster. */
export async function logout(context: Context, appd: Appd): Promise<number> {
  const { words, io } = context
  const registry = registryIn(words, 'logout [REGISTRY]')
  const { logins } = await appd.json<LoginsBody>('GET', '/v1/logins')
  const old = logins.find(one => one.registry === registry)
  if (old === undefined) {
    const others = logins.map(one => one.registry).join(', ') || 'none'
    throw new Failure(`the cluster has no login for ${registry}; it has: ${others}`)
  }
  const plan = `the cluster is to pull from ${registry} without ${userOf(old)}`
  if (!(await mayProceed(context, [plan], 'Log out?'))) return 0
  await appd.json('DELETE', pathOf(registry))
  io.out(`the cluster's login for ${registry} is removed\n`)
  return 0
}

async function loginAt(registry: string, appd: Appd): Promise<{ username?: string } | undefined> {
  return (await appd.json<LoginsBody>('GET', '/v1/logins')).logins.find(one => one.registry === registry)
}

function userOf({ username }: { username?: string }): string {
  return username === undefined ? 'its unreadable login' : `the login of ${username}`
}

async function list({ flags, io }: Context, appd: Appd): Promise<number> {
  const body = await appd.json<LoginsBody>('GET', '/v1/logins')
  const rows = body.logins.map(({ registry, username = '(unreadable; log in again)' }) => [
    registry,
    username,
  ])
  const table = tabulate([['REGISTRY', 'USER'], ...rows])
  io.out(flags.on('json') ? jsonText(body) : linesText(table.trimEnd().split('\n')))
  return 0
}

function registryIn(words: readonly string[], usage: string): string {
  if (words.length > 1) throw new Failure(`usage: fleetctl ${usage}`, 2)
  try {
    return readRegistry(words[0] ?? DOCKER_HUB)
  } catch (error) {
    throw new Failure(describeFailure(error) ?? String(error), 2)
  }
}

function pathOf(registry: string): string {
  return `/v1/logins/${encodeURIComponent(registry)}`
}

/** readline turns the terminal's echo off, and its own goes nowhere. The question comes only after that. */
async function askPassword(question: string): Promise<string> {
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const terminal = createInterface({ input: process.stdin, output, terminal: true, historySize: 0 })
  const ended = new Promise<undefined>(resolve => terminal.once('close', () => resolve(undefined)))
  process.stderr.write(question)
  const password = await Promise.race([terminal.question('').catch(() => undefined), ended])
  terminal.close()
  process.stderr.write('\n')
  if (password === undefined) throw new Failure('Nothing was changed.')
  return password
}

/** Only the last line end is dropped: the key of a service account is a JSON file of many lines. */
async function readInput(): Promise<string> {
  let bytes = Buffer.alloc(0)
  for await (const chunk of process.stdin) {
    bytes = Buffer.concat([bytes, chunk])
    if (bytes.length > PASSWORD_BYTES_MAX)
      throw new Failure(`the input is longer than ${PASSWORD_BYTES_MAX} bytes; pipe in only the password`)
  }
  return `${bytes}`.replace(/\r?\n$/, '')
}
