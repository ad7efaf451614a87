import { hostname } from 'node:os'
import { createInterface } from 'node:readline/promises'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import type { AnswersBody, AppBody } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { Failure, type Io } from '../../io.ts'
import { checkLines, entranceLines, failureLines, linesText, progressLines, startLines } from '../text.ts'
import { type Appd, AppdError, appPath, isPassing } from './appd.ts'
import { beforeEnding } from './ending.ts'

/** A machine may restart meanwhile. */
const AWAY_MS_MAX = 5 * 60_000
/** etcd may be electing a leader. */
const UNAVAILABLE_MS_MAX = 60_000
const RETRY_MS = 2_000

/** `requireTerminal` refuses a command that would have to ask, before it does any work. */
export function requireTerminal({ flags, io }: Context): void {
  if (!flags.on('yes') && !io.isTerminal) throw new Failure('there is no terminal to ask on; add --yes', 2)
}

/** `authorOf` names the person for an app's history. */
export function authorOf({ env }: Io): string {
  return `${env.SUDO_USER || env.USER || env.LOGNAME || 'unknown'}@${hostname()}`
}

/** `confirm` asks, unless `--yes` is given. @throws Failure after a no */
export async function confirm({ flags }: Context, question: string): Promise<void> {
  if (flags.on('yes')) return
  const terminal = createInterface({ input: process.stdin, output: process.stderr, terminal: false })
  const ended = new Promise<string>(resolve => terminal.once('close', () => resolve('')))
  const answer = await Promise.race([terminal.question(`${question} [y/N] `).catch(() => ''), ended])
  terminal.close()
  if (!/^y(es)?$/i.test(answer.trim())) throw new Failure('Nothing was changed.')
}

/**
 * `changesOf` yields an app at each change, and undefined once it is gone. It outlasts a lost connection.
 *
 * @param onQuiet is called when appd has waited in vain for a change
 */
export async function* changesOf(
  appd: Appd,
  first: AppBody,
  io: Io,
  onQuiet?: (app: AppBody) => Promise<void>,
): AsyncGenerator<AppBody | undefined> {
  let awaySince: number | undefined
  yield first
  for (let { tag } = first; ;) {
    try {
      const app = await appd.app(first.name, tag)
      if (awaySince !== undefined) io.err('appd answers again\n')
      awaySince = undefined
      if (app?.tag !== tag) yield app
      else await onQuiet?.(app)
      if (app === undefined) return
      tag = app.tag
    } catch (error) {
      if (!isPassing(error)) throw error
      if (awaySince === undefined) io.err(`${error.message}; trying again\n`)
      awaySince ??= io.now()
      if (io.now() - awaySince > AWAY_MS_MAX)
        throw new Failure(`${error.message}; see fleetctl apps ${first.name}`)
      await appd.close()
      await io.sleep(RETRY_MS)
    }
  }
}

/** `whenAvailable` repeats a question that changes nothing, while appd answers that asking again may help. */
export async function whenAvailable<T>(ask: () => Promise<T>, io: Io): Promise<T> {
  for (let since: number | undefined; ; await io.sleep(RETRY_MS))
    try {
      return await ask()
    } catch (error) {
      if (!(error instanceof AppdError && error.code === 503)) throw error
      if (since === undefined) io.err(`${error.message}; trying again\n`)
      since ??= io.now()
      if (io.now() - since > UNAVAILABLE_MS_MAX) throw new Failure(`${error.message}. Nothing was changed.`)
    }
}

/** `begin` sends a change that is answered with the app. */
export function begin(name: string, send: () => Promise<AppBody>, io: Io): Promise<AppBody> {
  return sendOnce(name, send, io)
}

/** `sendOnce` sends a change. It is not sent again, since a lost answer does not tell whether it was carried out. */
export async function sendOnce<T>(name: string, send: () => Promise<T>, io: Io): Promise<T> {
  const advice = `fleetctl apps ${name} shows whether the change has begun`
  using _ = beforeEnding(() => io.err(`\nInterrupted; ${advice}\n`))
  return await send().catch(error => {
    throw error instanceof AppdError && error.code === 0 ? new Failure(`${error.message}; ${advice}`) : error
  })
}

/** One who waits gets neither the home's pulls nor journals, where alone an older machine tells of a failing check. */
function mayTellMore({ phase, services }: AppBody): boolean {
  return (
    phase === 'preparing' ||
    services.some(({ instances }) => instances.some(({ state }) => state === 'starting'))
  )
}

/** `errorNotes` tells of routes that answer 5xx. The deploy has succeeded, also if appd is older or has just gone. */
async function errorNotes(appd: Appd, app: AppBody): Promise<string[]> {
  if (allRoutes(app).length === 0) return []
  const { errors } = await appd
    .json<AnswersBody>('GET', `${appPath(app.name)}/answers`)
    .catch(() => ({ errors: [] }))
  const advice = `note: an app that is still starting may do that; otherwise see fleetctl logs ${app.name}`
  return errors.length === 0 ? [] : [...errors.map(line => `note: ${line}`), advice]
}

/** `follow` prints a roll-out or a removal to its end. It returns 0 only if that is the end that was asked for. */
export async function follow(appd: Appd, begun: AppBody, { flags, io }: Context): Promise<number> {
  const say = (...lines: string[]): void => io.out(linesText(lines))
  const { name, target } = begun
  const isRemoval = begun.phase === 'removing' || begun.phase === 'removed'
  const goesOn = `the cluster goes on; see fleetctl apps ${name}`
  if (flags.on('no-block')) {
    say(`${name}: ${begun.phase}; see fleetctl apps ${name}`)
    return 0
  }
  using _ = beforeEnding(() => io.err(`\nOnly the waiting has ended: ${goesOn}\n`))
  const told = new Set<string>()
  const once = (key: string, ...lines: string[]): void => {
    if (!told.has(key)) say(...lines)
    told.add(key)
  }
  const tellChecks = async (app: AppBody): Promise<void> => {
    if (mayTellMore(app)) tellOf(await appd.app(name))
  }
  // The output of a check may have a time in it, and so differ at each poll.
  const tellOf = (app: AppBody | undefined): void => {
    for (const line of checkLines(app)) once(line.replaceAll(/\d+/g, '0'), line)
    for (const line of app?.pulls ?? []) once(line, `  ${line}`)
  }
  for await (const app of changesOf(appd, begun, io, tellChecks)) {
    if (app?.failure !== undefined && app.failure.reason !== begun.failure?.reason)
      once('failure', ...failureLines(app.failure))
    if (app === undefined || app.phase === 'removed') {
      say(`${name} is removed${app?.home === undefined ? '' : `; its data stays on ${app.home.name}`}`)
      return isRemoval && app?.failure === undefined ? 0 : 1
    }
    if (app.target === target && !isRemoval) {
      for (const [service, line] of progressLines(app)) once(`service ${service}`, line)
      for (const line of startLines(app)) once(line, line)
      if (app.phase !== 'running') tellOf(app)
    }
    if (app.phase === 'failed') {
      say(`${name} has failed, and its units stay for fleetctl logs ${name}; mend it and deploy again`)
      return 1
    }
    if (app.phase === 'running') {
      const isReached = app.good === target && !isRemoval && !told.has('failure')
      // A rollback does not wait for a dead home.
      if (app.home?.isUp === false && (!isReached || told.has('returning'))) {
        say(`${name} is at revision ${app.good}; its data is still on ${app.home.name}, which is unreachable`)
        return isReached ? 0 : 1
      }
      if (isReached) say(...entranceLines(app, Date.now()), ...(await errorNotes(appd, app)))
      say(
        isReached
          ? `${name} runs revision ${target}`
          : `${name} is ${app.good === begun.good ? 'back ' : ''}at revision ${app.good}`,
      )
      return isReached ? 0 : 1
    }
    const isForeign = !told.has('failure') && begun.phase !== 'returning'
    if (app.phase === 'returning')
      once(
        'returning',
        `${isForeign ? 'somebody is rolling the app' : 'rolling'} back to revision ${app.target}`,
      )
    if (app.waiting !== '' && (app.phase !== 'returning' || app.work !== undefined))
      once(`waiting ${app.waiting}`, `waiting for ${app.waiting}`)
    for (const { command } of app.work ?? [])
      if (command !== undefined)
        once(command, `note: this goes on until it is done; to end it, run ${command}`)
  }
  return 1
}
