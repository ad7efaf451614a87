import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { openingText, parseOpening } from '#lib/firewall/policy.ts'
import { printable } from '#lib/printable.ts'
import { apply, rekey } from '../../cluster/host/apply.ts'
import { mistakesIn, pendingOf } from '../../cluster/host/configure.ts'
import { discLines, makeDisc } from '../../cluster/host/disc.ts'
import { awaitHosts, whyNoDns } from '../../cluster/host/dns.ts'
import type { FirewallOptions } from '../../cluster/host/firewall.ts'
import { Folder } from '../../cluster/host/folder.ts'
import { grow } from '../../cluster/host/grow.ts'
import { firstSurvey, needAnswer } from '../../cluster/host/machines.ts'
import { packProgram } from '../../cluster/host/pack.ts'
import { readKeyFiles } from '../../cluster/host/prepare.ts'
import {
  appPorts,
  appRoutes,
  deploy,
  dnsAdvice,
  fleetctl,
  hostsOf,
  orderedWildcards,
  ssh,
  unsetAdvice,
  whyNoDeploy,
} from '../../cluster/host/reach.ts'
import { keyTroubles } from '../../cluster/host/rekey.ts'
import { Releases } from '../../cluster/host/releases.ts'
import { machineNamed, remove } from '../../cluster/host/remove.ts'
import type { Session } from '../../cluster/host/session.ts'
import { Ssh } from '../../cluster/host/ssh.ts'
import { update } from '../../cluster/host/update.ts'
import { nameServers, readBootFlags, readDiskWishes } from '../../cluster/names.ts'
import { installed, MACHINES_MAX, SETTINGS_FILE, type Settings } from '../../cluster/settings.ts'
import { sshConfigOf } from '../../cluster/ssh-arguments.ts'
import { statusLines, statusOf, statusScript } from '../../cluster/status.ts'
import {
  type Arguments,
  asUsage,
  type CliContext,
  type Command,
  type Effect,
  UsageError,
} from '../command.ts'
import { archOption } from './arch.ts'
import { chooseCluster, standWhereTyped } from './choice.ts'
import { CLUSTER_EXAMPLES, CLUSTER_FLAGS } from './cluster-flags.ts'
import { nameOf } from './entries.ts'
import { findPassphrases } from './operator.ts'
import { terminalAsker } from './plan.ts'

interface Action {
  effect: Effect
  operands: string
  /** Returns the exit status, or nothing for 0. */
  run(
    session: Session,
    parsed: Arguments,
    operands: string[],
    context: CliContext,
  ): Promise<number> | Promise<void>
}

const PAUSE_MS = 3000
const WAY_BACK_MINUTES = { min: 2, max: 240 }
const BOOT_WAIT_MINUTES = { min: 1, max: 240 }

const ACTIONS: Record<string, Action> = {
  create: { effect: 'plans', operands: '[NAME=]DESTINATION...', run: create },
  add: { effect: 'plans', operands: '[NAME=]DESTINATION...', run: create },
  remove: {
    effect: 'plans',
    operands: 'NAME',
    run: (session, parsed, [name]) =>
      remove(session, name!, { ...askingOf(parsed), losesData: parsed.set('lose-data') }),
  },
  apply: {
    effect: 'plans',
    operands: '',
    run: (session, parsed) =>
      apply(session, {
        ...askingOf(parsed),
        overrules: parsed.set('overrule'),
        rotates: parsed.set('rotate'),
      }),
  },
  rekey: {
    effect: 'plans',
    operands: '',
    run: (session, parsed) => rekey(session, { ...askingOf(parsed), overrules: parsed.set('overrule') }),
  },
  status: { effect: 'reads', operands: '', run: status },
  update: {
    effect: 'plans',
    operands: '',
    run: (session, parsed) =>
      update(session, {
        ...askingOf(parsed),
        isNow: parsed.set('now'),
        goesBack: parsed.set('back'),
        isQuick: parsed.set('quick'),
        isLocked: parsed.set('locked'),
        skipsRehearsal: parsed.set('no-rehearsal'),
        retries: parsed.set('retry'),
      }),
  },
  ssh: {
    effect: 'relays',
    operands: '',
    run(session, { rest: [name, ...words] = [] }) {
      if (name === undefined)
        throw new UsageError('cluster ssh: name a machine', 'usage: orlop cluster ssh NAME [COMMAND]')
      return ssh(session, machineNamed(session, name), words)
    },
  },
  fleetctl: { effect: 'relays', operands: '', run: (session, { rest = [] }) => fleetctl(session, rest) },
  'ssh-config': {
    effect: 'reads',
    operands: '',
    async run({ folder, reach, print }) {
      const blocks = installed(folder.settings).map(async one =>
        sshConfigOf(one, await reach.resolve(one.ssh), folder.knownHosts),
      )
      print((await Promise.all(blocks)).join('\n\n'))
    },
  },
  iso: { effect: 'writes', operands: '', run: iso },
}

export const clusterCommand: Command = {
  name: 'cluster',
  summary: 'turn rented servers into a cluster by SSH, and look after it',
  usage: `${Object.keys(ACTIONS).join('|')} [ARGUMENT]...`,
  flags: CLUSTER_FLAGS,
  operands: { min: 1, max: MACHINES_MAX + 1 },
  actions: Object.keys(ACTIONS),
  effect: Object.fromEntries(Object.entries(ACTIONS).map(([name, { effect }]) => [name, effect])),
  takesRest: true,
  verbatimActions: ['ssh', 'fleetctl'],
  examples: CLUSTER_EXAMPLES,
  run: (parsed, context) => runCluster(parsed, context),
}

/** `runCluster` is the command. @param adapt lets a test put simulated servers in place of ssh */
export async function runCluster(
  parsed: Arguments,
  context: CliContext,
  adapt = (session: Session) => session,
): Promise<number> {
  const [name, ...operands] = parsed.operands as [string, ...string[]]
  const action = ACTIONS[name]!
  const wanted = action.operands.endsWith('...')
    ? Math.max(1, operands.length)
    : Number(action.operands !== '')
  const hasRest = parsed.rest !== undefined && !['create', 'ssh', 'fleetctl'].includes(name)
  if (operands.length !== wanted || hasRest)
    throw new UsageError(
      `cluster ${name}: wrong number of operands`,
      `usage: orlop cluster ${name} ${action.operands}`.trimEnd(),
    )
  standWhereTyped()
  const folder = await Folder.read(await clusterFolder(parsed))
  if (folder.isNew && name !== 'create' && name !== 'iso')
    throw new UserError(
      `${folder.shown(SETTINGS_FILE)} is missing`,
      'name the folder with --cluster, or run `orlop cluster create DESTINATION...`',
    )
  if (name === 'update' && (parsed.text('builder') ?? folder.settings.builder) !== folder.settings.builder)
    throw new UserError(
      `${folder.shown(SETTINGS_FILE)} says "builder: ${folder.settings.builder}"`,
      'change it there, and run `orlop cluster apply`',
    )
  const { root, progress, signal, print } = context
  if (action.effect === 'plans' && installed(folder.settings).length > 0)
    progress.note(`cluster: ${nameOf(folder)}`)
  await using reach = await Ssh.open(folder.knownHosts, signal)
  const releases = new Releases(folder, await findPassphrases(parsed), progress)
  const asker = context.interactive ? terminalAsker(signal) : undefined
  const session = {
    root,
    folder,
    reach,
    releases,
    pack: (work: string) => packProgram(work, context, folder.settings.architecture),
    asker,
    by: userName(),
    progress,
    signal,
    print,
    pauseMs: PAUSE_MS,
  }
  return (await action.run(adapt(session), parsed, operands, context)) ?? 0
}

/** `clusterFolder` returns the folder that a command line means. A new cluster's is made here, whatever is above. */
export async function clusterFolder(parsed: Arguments): Promise<string> {
  const cluster = parsed.text('cluster')
  const isNamed = (cluster ?? process.env.ORLOP_CLUSTER) !== undefined
  const choice = parsed.operands[0] === 'create' && !isNamed ? undefined : await chooseCluster({ cluster })
  return choice?.kind === 'folder' ? choice.path : resolve('cluster')
}

function askingOf(parsed: Arguments): { isDryRun: boolean; isSure: boolean } {
  return { isDryRun: parsed.set('dry-run'), isSure: parsed.set('yes') }
}

async function create(session: Session, parsed: Arguments, servers: string[]): Promise<number> {
  const file = parsed.operands[0] === 'create' ? parsed.text('deploy') : undefined
  const routes = parsed.all('route')
  if (
    file === undefined &&
    parsed.operands[0] === 'create' &&
    (routes.length > 0 || parsed.rest !== undefined)
  )
    throw new UsageError(
      'cluster create: --route and the words after -- are for a deploy',
      'add --deploy FILE',
    )
  const disks = parsed.all('disk')
  const bootSet = parsed.all('boots-from-disk')
  asUsage('cluster', () => {
    const named = nameServers(servers, session.folder.settings.machines)
    return [readDiskWishes(disks, named), readBootFlags(bootSet, named)]
  })
  const words =
    file === undefined
      ? undefined
      : [...routes.flatMap(route => ['--route', route]), ...(parsed.rest ?? []), file]
  const isDryRun = parsed.set('dry-run')
  const dns = parsed.operands[0] === 'create' ? parsed.text('dns') : undefined
  await grow(session, {
    servers,
    disks,
    bootSet,
    bootWaitMs: parsed.count('boot-wait', BOOT_WAIT_MINUTES)! * 60_000,
    variant: parsed.text('variant'),
    keyFiles: parsed.all('ssh-key'),
    erase: parsed.all('erase'),
    isDryRun,
    isSure: parsed.set('yes'),
    sequel: [
      ...(dns === undefined
        ? []
        : [`The cluster gets the token for ${dns}, and sets the records of its routes there.`]),
      ...(file === undefined ? [] : [`Then ${file} is deployed, without another question.`]),
    ],
    isQuick: parsed.set('quick'),
    isLocked: parsed.set('locked'),
    builder: parsed.text('builder') as Settings['builder'] | undefined,
    wayBackMinutes: parsed.count('way-back', WAY_BACK_MINUTES)!,
    firewall: parsed.operands[0] === 'create' ? firewallOptions(parsed, words) : undefined,
    refusals: () => whyNoSequel(session, { words, dns }, isDryRun),
  })
  if (isDryRun || parsed.operands[0] !== 'create') return 0
  return await finish(session, { words, dns }, parsed.rest)
}

/** `Sequel` is what `create` does once the cluster runs. */
interface Sequel {
  /** Those of the deploy. */
  words: readonly string[] | undefined
  /** The provider. */
  dns: string | undefined
}

async function whyNoSequel(
  { folder }: Session,
  { words, dns }: Sequel,
  isDryRun: boolean,
): Promise<string[]> {
  const reasons = words === undefined ? [] : await whyNoDeploy(words)
  if (reasons.length > 0) return reasons
  if (dns !== undefined)
    return await whyNoDns(dns, [...hostsOf(words ? await appRoutes(words) : [])], isDryRun)
  // A cluster that runs may have a token already.
  const wildcards = words === undefined || folder.history.length > 0 ? [] : await orderedWildcards(words)
  return wildcards.map(
    host => `--deploy: the certificate of ${host} needs --dns PROVIDER, or yours by --certificate`,
  )
}

/** @param rest the user's own flags for the deploy */
async function finish(
  session: Session,
  { words, dns }: Sequel,
  rest: readonly string[] | undefined,
): Promise<number> {
  let status = dns === undefined ? 0 : await fleetctl(session, ['dns', '--yes', `--provider=${dns}`])
  if (status === 0 && words !== undefined) status = await deploy(session, words)
  if (status !== 0) return status
  const routes = words === undefined ? [] : await appRoutes(words)
  const followed =
    dns === undefined ? new Map<string, string>() : await awaitHosts(session, [...hostsOf(routes)])
  const others = routes.filter(route => hostsOf([route]).isDisjointFrom(followed))
  const advice = [...(await dnsAdvice(session, others, rest)), ...(await unsetAdvice(session))]
  for (const line of [...followed.values(), ...advice]) session.print(line)
  return 0
}

/** @param words those of the deploy, if there is one */
function firewallOptions(parsed: Arguments, words: readonly string[] | undefined): FirewallOptions {
  const open = asUsage('cluster', () =>
    parsed.all('open').map(entry => openingText(parseOpening(entry, '--open'))),
  )
  const [isOn, isOff] = [parsed.set('firewall') || open.length > 0, parsed.set('no-firewall')]
  if (isOn && isOff)
    throw new UsageError('cluster create: --no-firewall contradicts --firewall and --open', 'leave one out')
  return {
    isOn: isOn || isOff ? isOn : undefined,
    open,
    appPorts: async () => (words === undefined ? [] : await appPorts(words)),
  }
}

async function status(session: Session, parsed: Arguments): Promise<number> {
  const { folder, print } = session
  const cluster = await firstSurvey(session, machine => statusScript(machine, folder.settings))
  if (cluster.length === 0) needAnswer(cluster)
  // A mistake in the folder must not hide the state of the machines.
  const mistakes = await mistakesIn(folder, folder.settings, folder.logins)
  const differing = mistakes.length > 0 ? [] : pendingOf(folder, cluster).map(({ machine }) => machine.name)
  const result = statusOf(folder.settings, cluster, differing, Date.now(), folder.exposedBy !== undefined)
  const keys = await keyTroubles(session, cluster)
  result.notes.push(...keys.notes, ...mistakes)
  result.problems.push(...keys.problems)
  for (const line of parsed.set('json') ? [JSON.stringify(result)] : statusLines(result, Date.now()))
    print(line)
  return result.problems.length > 0 ? 1 : 0
}

async function iso(session: Session, parsed: Arguments, _: string[], { out }: CliContext): Promise<void> {
  const given = await readKeyFiles(parsed.all('ssh-key'))
  const logins = given.length > 0 ? given : session.folder.logins
  if (logins.length === 0)
    throw new UserError('nobody could log in to the disc', 'name your key with --ssh-key FILE')
  const options = {
    logins,
    out,
    isQuick: parsed.set('quick'),
    isLocked: parsed.set('locked'),
    variant: parsed.text('variant'),
    arch: archOption(parsed),
  }
  if (parsed.set('dry-run')) return session.print((await discLines(session, options)).join('\n'))
  session.print(await makeDisc(session, options))
  session.progress.note('Start each server from it, and run `orlop cluster create core@ADDRESS…`, or `add`.')
}

function userName(): string {
  const user = process.env.USER || process.env.LOGNAME || 'somebody'
  return printable(`${user}@${hostname()}`)
}
