// `ssh` and `fleetctl`: other programs, led to the cluster's machines.

import { spawn } from 'node:child_process'
import { resolve4 } from 'node:dns/promises'
import { once } from 'node:events'
import { constants } from 'node:os'
import type { Phase } from '#lib/apps/head.ts'
import { isExampleHost, isPrivateHost, isWildcardHost } from '#lib/apps/ingress/hosts.ts'
import { toText } from '#lib/apps/ingress/spelling.ts'
import { urlOf } from '#lib/apps/ingress/wants.ts'
import type { AppsBody } from '#lib/apps/shapes.ts'
import type { Printed } from '#lib/apps/translate/print.ts'
import { UserError } from '#lib/errors.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { printable } from '#lib/printable.ts'
import { programFile } from '../../place.ts'
import { splitSshWords } from '../../vm/machine/ssh-arguments.ts'
import { type AppPort, publicPorts } from '../firewall.ts'
import { isPublic } from '../network/addresses.ts'
import { type Safeguards, unsetLines } from '../safeguards.ts'
import { jsonOf, script, sh } from '../script.ts'
import { APPS, SAFEGUARDS } from '../scripts/members.ts'
import { installed, type Machine, publicAddress, SETTINGS_FILE } from '../settings.ts'
import { LOGINS_AT_ONCE_MAX } from './machines.ts'
import { type PollResult, type Session, shown, until } from './session.ts'

const FLEET_RUNS = script(
  'finding fleet',
  sh`systemctl is-active --quiet fleet.service || { echo 'it does not run' >&2; exit 1; }`,
)
const FLEETCTL = ['--disable-warning=ExperimentalWarning', programFile('fleetctl')]
const BUSY: readonly Phase[] = ['preparing', 'rolling', 'watching', 'returning', 'removing']
/** The cluster judges its roll-outs, and a migration may take hours. So the wait has no bound while it says that one runs. */
const ROLLOUT_MS_MAX = Infinity
/** RFC 6761 reserves these names, so none can point to a cluster. */
const RESERVED = /(^|\.)(test|example(\.(com|net|org))?|invalid|localhost)$/

async function runAttached(
  program: string,
  words: readonly string[],
  signal: AbortSignal,
  env = process.env,
): Promise<number> {
  const child = spawn(program, words, { env, stdio: 'inherit' })
  signal.addEventListener('abort', () => child.kill('SIGINT'))
  const [status, killer] = await once(child, 'exit')
  return killer ? 128 + constants.signals[killer as NodeJS.Signals] : status
}

/** `ssh` logs in to a machine. The words are ssh's own options, and then a command. */
export async function ssh(
  { reach, signal }: Session,
  machine: Machine,
  words: readonly string[],
): Promise<number> {
  const { options, command } = splitSshWords(words)
  const route = await reach.route(machine)
  return await runAttached('ssh', [...options, ...route.options, '--', route.host, ...command], signal)
}

/** `fleetctl` runs fleetctl through the first machine that answers, and returns its status. */
export async function fleetctl({ folder, signal }: Session, words: readonly string[]): Promise<number> {
  return await relayFleetctl([`--cluster=${folder.path}`, ...words], signal)
}

/** `relayFleetctl` runs fleetctl in a process of its own. The first word chooses its cluster. */
export async function relayFleetctl(words: readonly string[], signal: AbortSignal): Promise<number> {
  const program = ['--disable-warning=ExperimentalWarning', programFile('laptop')]
  return await runAttached(process.execPath, [...program, ...words], signal, {
    ...process.env,
    ORLOP_RELAYS: 'fleetctl',
  })
}

/** `firstToAnswer` returns a machine whose fleet runs. @throws UserError */
export async function firstToAnswer({ reach }: Session, machines: readonly Machine[]): Promise<Machine> {
  const reasons: unknown[] = []
  for (let at = 0; at < machines.length; at += LOGINS_AT_ONCE_MAX) {
    const attempts = machines.slice(at, at + LOGINS_AT_ONCE_MAX).map(async machine => {
      await (await reach.machine(machine)).run(FLEET_RUNS)
      return machine
    })
    const first = await Promise.any(attempts).catch(
      (error: AggregateError) => void reasons.push(...error.errors),
    )
    if (first !== undefined) return first
  }
  throw reasons[0] ?? new UserError('the cluster has no machine yet', 'run `orlop cluster create USER@HOST`')
}

/** `deploy` runs `fleetctl deploy`, after any roll-out that a killed command has begun. It returns fleetctl's status. */
export async function deploy(session: Session, words: readonly string[]): Promise<number> {
  const shell = await session.reach.machine(await firstToAnswer(session, installed(session.folder.settings)))
  const poll = async (): Promise<PollResult<undefined>> => {
    const busy = jsonOf<AppsBody>(await shell.run(APPS))?.apps?.find(({ phase }) => BUSY.includes(phase))
    return busy === undefined ? { value: undefined } : { why: printable(busy.name) }
  }
  const late = (app: string) => new UserError(`${app} is still rolling out`, `see \`orlop apps ${app}\``)
  await shown(session, 'Waiting until no app rolls out', () => until(session, ROLLOUT_MS_MAX, poll, late))
  return await fleetctl(session, ['deploy', '--yes', ...words])
}

/** `unsetAdvice` returns the lines about backups and alerts that the user has yet to set. */
export async function unsetAdvice(session: Session): Promise<string[]> {
  const { settings } = session.folder
  const shell = await session.reach.machine(await firstToAnswer(session, installed(settings)))
  const safeguards = jsonOf<Safeguards>(await shell.run(SAFEGUARDS)) ?? {}
  return unsetLines(settings.extensions.includes('backup'), installed(settings).length, safeguards)
}

/** `whyNoDeploy` has fleetctl read the Compose file and the flags, which needs no cluster. */
export async function whyNoDeploy(words: readonly string[]): Promise<string[]> {
  const { status, stderr } = await tryTool(process.execPath, [...FLEETCTL, 'deploy', '--print', ...words])
  return status === 0 ? [] : [`--deploy: ${stderr.trim().replaceAll('\n', '\n    ')}`]
}

/** `appPorts` returns the ports at which the app of a deploy expects strangers. @throws UserError */
export async function appPorts(words: readonly string[]): Promise<AppPort[]> {
  return publicPorts(await printedBy(words))
}

/** `orderedWildcards` returns the wildcard hosts of a deploy for which it brings no certificate. @throws UserError */
export async function orderedWildcards(words: readonly string[]): Promise<string[]> {
  const secure = hostsOf((await appRoutes(words)).filter(route => !route.startsWith('http://')))
  return [...secure.difference(ownCertificates(words))].filter(isWildcardHost)
}

function ownCertificates(words: readonly string[]): Set<string> {
  return hostsOf(
    words.flatMap((word, at) =>
      words[at - 1] === '--certificate' ? word : word.split(/^--certificate=/).slice(1),
    ),
  )
}

/** `appRoutes` returns the routes of a deploy's flags and file, each as `FROM=TO`. @throws UserError */
export async function appRoutes(words: readonly string[]): Promise<string[]> {
  const { routes = [] } = await printedBy(words)
  return routes.map(route => `${urlOf(route)}=${toText(route)}`)
}

async function printedBy(words: readonly string[]): Promise<Printed> {
  return JSON.parse(
    `${await runTool(process.execPath, [...FLEETCTL, 'deploy', '--print', '--json', ...words])}`,
  )
}

/** `hostsOf` returns the hosts of routes that are written as `FROM=TO`. */
export function hostsOf(routes: readonly string[]): Set<string> {
  return new Set(routes.flatMap(route => /^(?:https?:\/\/)?([^/=]+)[^=]*=./.exec(route)?.[1] ?? []))
}

/**
 * `dnsAdvice` returns a line for each host of these routes that does not lead to the cluster.
 *
 * @param words the other flags of the deploy
 */
export async function dnsAdvice(
  { folder }: Session,
  routes: readonly string[],
  words: readonly string[] = [],
): Promise<string[]> {
  const addresses = [...new Set(installed(folder.settings).map(publicAddress))]
  const secure = hostsOf(routes.filter(route => !route.startsWith('http://')))
  const own = ownCertificates(words)
  const lines = [...hostsOf(routes)].map(async host => {
    const found = RESERVED.test(host) ? [] : await resolve4(host.replace('*', 'any-name')).catch(() => [])
    if (found.some(address => addresses.includes(address))) return []
    const records = addresses.map(address => `A ${address}`).join(', ')
    const advice = `${host} does not point here yet: add ${records}.`
    if (!addresses.every(isPublic) && !isPrivateHost(host))
      return `${advice} The internet cannot reach a private address: if the provider shows a public one, use that, and write it as "public" into the machine's entry of ${SETTINGS_FILE}.`
    const isOrdered = secure.has(host) && !own.has(host) && !isExampleHost(host)
    return isOrdered ? `${advice} Its certificate follows within 15 minutes.` : advice
  })
  return (await Promise.all(lines)).flat()
}
