import { hideLogins } from '#lib/etcd/login.ts'
import { printable } from '#lib/printable.ts'
import { messageOf } from '../../../exit.ts'
import { Copy, type Outcome, type Step } from '../../copy/copy.ts'
import { type Api, CopyError, nameOf } from '../../copy/entry.ts'
import { COPY_DESCRIPTION, COPY_FLAGS, variableOf } from '../../copy/flags.ts'
import { directoryOf, type Plan, scopeOf } from '../../copy/plan.ts'
import { commandLine, notesOn, summaryOf } from '../../copy/report.ts'
import type { Destination, Source } from '../../copy/sides.ts'
import { badArguments, EXIT, fail } from '../../exit.ts'
import type { Call, Command } from '../call.ts'
import type { Link } from '../copy/link.ts'
import { V2Destination } from '../copy/v2-destination.ts'
import { V2Source } from '../copy/v2-source.ts'
import { V3Destination } from '../copy/v3-destination.ts'
import { V3Source } from '../copy/v3-source.ts'

const PROGRESS_MS = 2_000
/** Unless `--command-timeout` is given. One slow request should not throw a long copy away. */
const REQUEST_TIMEOUT_MS = 15_000

export const COPY_COMMAND: Command = {
  name: 'copy',
  usage: 'copy keys to another cluster or to the other API, and compare both sides',
  operands: '--from <urls> --to <urls>',
  description: COPY_DESCRIPTION,
  flags: COPY_FLAGS,
  run: async call => {
    const plan = planOf(call)
    const [from, to] = [await linkOf(call, 'from'), await linkOf(call, 'to')]
    const source = connected(() => (plan.from === 2 ? new V2Source(from, plan) : new V3Source(from, plan)))
    const origin = source instanceof V3Source ? source : undefined
    const destination = connected(() =>
      plan.to === 2 ? new V2Destination(to, plan) : new V3Destination(to, plan, origin),
    )
    const signal = call.io.termination()
    // The source is only read, so its requests need not be waited for.
    signal.addEventListener('abort', () => source.close())
    try {
      await show(call, plan, await copyOrUndo(call, plan, { source, destination, signal, to }))
    } finally {
      source.close()
      destination.close()
    }
  },
}

function planOf(call: Call): Plan {
  const { flags } = call
  const usage = "copy takes --from URLS and --to URLS, and no operands; see 'etcdctl copy --help'"
  call.operands(usage, 0)
  if (flags.text('from') === '' || flags.text('to') === '') throw badArguments(usage)
  if (!['simple', 'json'].includes(call.style.format))
    throw fail(EXIT.badFeature, `${call.style.format} not supported as output format`)
  if (flags.text('user') !== '') call.warn('copy ignores --user; give --from-user and --to-user')
  const apiOf = (flag: string): Api => {
    if (!['2', '3'].includes(flags.text(flag))) throw badArguments(`--${flag} must be 2 or 3`)
    return flags.text(flag) === '2' ? 2 : 3
  }
  const [from, to] = [apiOf('from-api'), apiOf('to-api')]
  const prefix = flags.text('prefix')
  if ((from === 2 || to === 2) && /^[^/]|\/\.\.?(\/|$)/.test(prefix))
    throw badArguments('with v2, --prefix must be a path that begins with a slash and has no "." or ".."')
  return {
    from,
    to,
    ...scopeOf(from, to, nameOf(prefix)),
    fleet: directoryOf(nameOf(flags.text('fleet-prefix'))),
    requestBytesMax: flags.number('max-request-bytes'),
  }
}

async function linkOf(call: Call, flag: Link['flag']): Promise<Link> {
  const { flags, io } = call
  const own = (name: string): string => flags.text(`${flag}-${name}`)
  const secret = (name: string): string => own(name) || (io.env[variableOf(`${flag}-${name}`)] ?? '')
  const [cert = '', key = ''] = ['cert', 'key'].map(name =>
    own('cert') || own('key') ? own(name) : flags.text(name),
  )
  if ((cert === '') !== (key === '')) throw badArguments(`give both --${flag}-cert and --${flag}-key`)
  const user = secret('user')
  let password = user.includes(':') ? own('password') : secret('password')
  if (user === '' && password !== '') throw badArguments(`a password needs --${flag}-user`)
  if (user !== '' && password === '' && !user.includes(':')) {
    // Standard output is for the result.
    io.err(`Password of ${user} (--${flag}): `)
    password = await io.askPassword('')
    if (password === '')
      throw badArguments(`no password for --${flag}-user; type it, or set ${variableOf(`${flag}-password`)}`)
  }
  const cacert = own('cacert') || flags.text('cacert')
  const demandsTls = !flags.on('insecure-transport')
  const { tls, credentials } = await call.readAccess({ cacert, cert, key, user, password, demandsTls })
  const openTimeoutMs = flags.number('command-timeout')
  return {
    flag,
    endpoints: flags
      .text(flag)
      .split(',')
      .map(word => word.trim()),
    tls: flags.on('insecure-skip-tls-verify') ? { ...tls, skipVerify: true } : tls,
    credentials,
    dialTimeoutMs: flags.number('dial-timeout'),
    openTimeoutMs,
    timeoutMs: flags.given('command-timeout') ? openTimeoutMs : REQUEST_TIMEOUT_MS,
  }
}

function connected<T>(make: () => T): T {
  try {
    return make()
  } catch (error) {
    throw badArguments(hideLogins(messageOf(error)))
  }
}

interface Sides {
  source: Source
  destination: Destination
  signal: AbortSignal
  to: Link
}

async function copyOrUndo(call: Call, plan: Plan, { to, ...sides }: Sides): Promise<Outcome> {
  const { destination, signal } = sides
  const copy = new Copy(plan, { ...sides, now: () => performance.now(), progress: progressOn(call) })
  try {
    return await copy.run()
  } catch (error) {
    const isInterrupted = signal.aborted
    let state = destination.isTouched ? 'All that this copy wrote is removed' : 'Nothing was written'
    try {
      if (destination.isTouched) await copy.undo()
    } catch {
      const start = [`ETCDCTL_API=${plan.to}`, 'etcdctl', '--endpoints', hideLogins(to.endpoints.join(','))]
      const commands = destination.removal().map(words => commandLine([...start, ...words]))
      state = `The copy could not remove its keys. There were no others before it; delete them with: ${commands.join('; ')}`
    }
    if (!isInterrupted && !(error instanceof CopyError)) throw error
    const line = `${isInterrupted ? 'interrupted' : messageOf(error)}. ${state}`
    throw fail(isInterrupted ? EXIT.killed : EXIT.error, printable(line))
  }
}

function progressOn({ io }: Call): (step: Step, keys: number) => void {
  let dueMs = performance.now() + PROGRESS_MS
  let total = 0
  return (step, keys) => {
    if (step === 'checked') total = keys + 1
    if (performance.now() < dueMs) return
    dueMs = performance.now() + PROGRESS_MS
    io.err(`${keys}${step === 'written' || step === 'compared' ? ` of ${total}` : ''} keys ${step}\n`)
  }
}

async function show(call: Call, plan: Plan, outcome: Outcome): Promise<void> {
  const notes = notesOn(plan, outcome)
  if (call.flags.on('json') || call.style.format === 'json')
    await call.say(JSON.stringify({ fromApi: plan.from, toApi: plan.to, ...outcome, notes }))
  else await call.say([summaryOf(plan, outcome), ...notes].join('\n'))
}
