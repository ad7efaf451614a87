import { FlagError, type FlagSpec } from '#lib/cli/flags.ts'
import { type GnuLine, parseGnuFlags } from '#lib/cli/gnu-flags.ts'
import { quote } from '#lib/cli/quote.ts'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { type CallError, isError } from '#lib/etcd/v3/failure.ts'
import { Event_EventType } from '#lib/etcd/v3/generated/mvcc_pb.js'
import type { WatchResponse } from '#lib/etcd/v3/generated/watch_pb.js'
import { WatchCancelledError, Watcher } from '#lib/etcd/v3/host/watch.ts'
import { bytesOf, prefixRange } from '#lib/etcd/v3/keys.ts'
import { boolFlag, intFlag } from '../../../command.ts'
import { Failure, messageOf } from '../../../exit.ts'
import type { Io } from '../../../io.ts'
import { badArguments, describe, EXIT, fail } from '../../exit.ts'
import { fromLatin1, linesOf, quoteBytes, splitLine } from '../../text.ts'
import { watchView } from '../../views/keys.ts'
import type { Call, Command } from '../call.ts'
import { endingOf } from './locks.ts'

const FLAGS: readonly FlagSpec[] = [
  boolFlag('prefix', 'all keys that begin with <key>'),
  intFlag('rev', 'begin at this revision'),
  boolFlag('prev-kv', 'show the key and value from before each change'),
  boolFlag('progress-notify', 'show the revision now and then while nothing changes'),
]

export const WATCH_COMMAND: Command = {
  name: 'watch',
  usage: 'show the changes of a key, or of a range of keys',
  operands: '<key> [range_end] [-- command [args...]]',
  description: [
    'The command runs for each change, with ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE,',
    'ETCD_WATCH_KEY and ETCD_WATCH_VALUE. ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END',
    'can stand for the key and the end of the range.',
  ],
  flags: [
    ...FLAGS,
    boolFlag('interactive', "read lines 'watch ...' and 'progress' from standard input", 'i'),
  ],
  run: watch,
}

async function watch(call: Call): Promise<number> {
  const { ETCDCTL_WATCH_KEY: key, ETCDCTL_WATCH_RANGE_END: end } = call.io.env
  if (!key && end)
    throw badArguments(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${quote(end)}`)
  const plan = call.flags.on('interactive') ? undefined : planOf(call, call.io.env, bytesOf)
  await call.client()
  const signal = call.io.interrupt()
  try {
    if (plan === undefined) return await interact(call, signal)
    await follow(call, await watcherOf(call, plan, signal), plan.command)
  } catch (error) {
    if (signal.aborted) return EXIT.killed
    throw error
  }
  throw fail(EXIT.interrupted, 'watch is canceled by the server')
}

type Plan = ReturnType<typeof planOf>
type Line = Pick<GnuLine, 'flags' | 'dashAt'> & { words: readonly string[] }

function planOf({ flags, words, dashAt }: Line, env: Io['env'], encode: (word: string) => Uint8Array) {
  const typed = words.slice(0, dashAt).map(encode)
  const command = words.slice(dashAt ?? words.length).map(word => Buffer.from(encode(word)).toString())
  const set = [env.ETCDCTL_WATCH_KEY, env.ETCDCTL_WATCH_RANGE_END].flatMap(text =>
    text ? [bytesOf(text)] : [],
  )
  if (set.length > 0 && typed.length > 0)
    throw badArguments('bad number of arguments (found conflicting environment key)')
  const [key, rangeEnd] = [...set, ...typed]
  if (key === undefined || typed.length > 2 || (dashAt !== undefined && command.length === 0))
    throw badArguments('bad number of arguments')
  if (rangeEnd !== undefined && flags.on('prefix'))
    throw badArguments('`range_end` and `--prefix` are mutually exclusive')
  const request = {
    ...(flags.on('prefix') ? prefixRange(key) : { key, rangeEnd: rangeEnd ?? new Uint8Array() }),
    startRevision: BigInt(flags.number('rev')),
    prevKv: flags.on('prev-kv'),
    progressNotify: flags.on('progress-notify'),
  }
  return { request, command }
}

/** A watch waits for a cluster that cannot be reached. It ends when as many members as it knows had no leader. */
async function watcherOf(call: Call, { request }: Plan, signal: AbortSignal): Promise<Watcher> {
  let leaderless = 0
  let said = ''
  const { endpoints } = await call.options()
  const onRetry = (error: CallError): void => {
    if (isError(error, ERRORS.noLeader) && ++leaderless >= endpoints.length) throw error
    const why = messageOf(error.cause instanceof Error ? error.cause : error)
    if (why !== said) call.warn(`${why}; the watch goes on when a member answers`)
    said = why
  }
  return new Watcher(await call.client(), request, { signal, onRetry })
}

/** `follow` prints a watch until the server cancels it. */
async function follow(call: Call, watcher: Watcher, command: readonly string[]): Promise<void> {
  try {
    for await (const response of watcher) {
      if (response.created) continue
      if (response.events.length === 0) await call.say(`progress notify: ${response.header?.revision}`)
      await call.show(watchView(response))
      await runForEvents(call, response, command)
    }
  } catch (error) {
    const response = error instanceof WatchCancelledError ? error.response : undefined
    if (response === undefined && !isError(error, ERRORS.noLeader)) throw error
    call.io.err(`watch was canceled (${response?.cancelReason || describe(error)})\n`)
    if (response !== undefined) await call.show(watchView({ ...response, created: false }))
  }
}

async function runForEvents(call: Call, { header, events }: WatchResponse, command: readonly string[]) {
  const [file, ...words] = command
  if (file === undefined) return
  for (const { type, kv } of events) {
    const env = {
      ETCD_WATCH_REVISION: String(header?.revision),
      ETCD_WATCH_EVENT_TYPE: quote(Event_EventType[type]),
      ETCD_WATCH_KEY: quoteBytes(kv!.key),
      ETCD_WATCH_VALUE: quoteBytes(kv!.value),
    }
    const fault = await call.io
      .run(file, words, env)
      .then(end => (end === 0 ? undefined : endingOf(end)), messageOf)
    if (fault !== undefined)
      throw new Failure(EXIT.error, `command [${command.map(quote).join(' ')}] error (${fault})\n`)
  }
}

/** `interact` starts a watch for each line, and ends with the input or with the first that fails. */
async function interact(call: Call, signal: AbortSignal): Promise<never> {
  const watchers = new Set<Watcher>()
  const ended = Promise.withResolvers<never>()
  signal.addEventListener('abort', () => ended.reject(signal.reason))
  const start = async (words: string[]): Promise<void> => {
    const plan = planOf(parseGnuFlags(FLAGS, words), call.io.env, fromLatin1)
    const watcher = await watcherOf(call, plan, signal)
    watchers.add(watcher)
    follow(call, watcher, plan.command).then(() => watchers.delete(watcher), ended.reject)
  }
  const read = async (): Promise<never> => {
    for await (const line of linesOf(call.io.input())) {
      const refuse = (why: string): void => call.io.err(`Invalid command ${fromLatin1(line)} (${why})\n`)
      try {
        const [name, ...words] = splitLine(line)
        if (name === 'progress') for (const watcher of watchers) watcher.requestProgress()
        else if (name !== 'watch') refuse('only support watch')
        else if (words.length > 0 || call.io.env.ETCDCTL_WATCH_KEY) await start(words)
        else refuse('command type or key is not provided')
      } catch (error) {
        if (!(error instanceof FlagError || error instanceof SyntaxError)) throw error
        refuse(error.message)
      }
    }
    throw fail(EXIT.invalidInput, 'error reading watch request line: EOF')
  }
  return await Promise.race([read(), ended.promise])
}
