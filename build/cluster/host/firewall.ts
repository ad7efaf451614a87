// The firewall in the plans of `create`, `add` and `apply`.

import { UserError } from '#lib/errors.ts'
import { NO_POLICY, openingText } from '#lib/firewall/policy.ts'
import { inParallel } from '#lib/parallel.ts'
import { policyLines } from '../changes.ts'
import { type AppPort, type FirewallSettings, openWords, policyOf, withPorts } from '../firewall.ts'
import {
  earlierLine,
  LISTENERS,
  type Listening,
  listenerLines,
  memoryLines,
  readListening,
} from '../listeners.ts'
import { SETTINGS_FILE } from '../settings.ts'
import { answering, type Surveyed } from '../survey.ts'
import type { Pending } from './configure.ts'
import { LOGINS_AT_ONCE_MAX } from './machines.ts'
import { type Session, shown } from './session.ts'

export interface FirewallOptions {
  /** By `--firewall` or `--no-firewall`. */
  isOn?: boolean | undefined
  /** The entries of `--open`, as `openingText` writes them. */
  open: readonly string[]
  /** Lists the ports of the app that is deployed afterwards. */
  appPorts(): Promise<AppPort[]>
}

const QUESTION = 'Turn the firewall on, so that only SSH, 80, 443 and the ports that you open answer? [Y/n] '
const QUESTIONS_MAX = 3
const TURNING_ON = [
  'With the firewall:',
  '  A closed port still serves the machines, guests and `ssh -L`, but no container and no private network.',
  "  Only root and the group fleet reach the ports of etcd, fleet, appd and Docker. A unit's User= does not.",
  '  At once, about 400 MiB of memory and 2 % of the disk are kept from containers. Those that do not fit are killed.',
  '  From its next deploy, an app is divided by its Compose networks, and loses NET_RAW.',
]
const TURNING_OFF =
  'WITHOUT THE FIREWALL, every port that a program opens or an app publishes is public, and ordinary accounts reach etcd.'

/** `whyNoChoice` refuses flags that would change a cluster which runs, since that takes the plan of `apply`. */
export function whyNoChoice({ folder }: Session, options: FirewallOptions | undefined): string[] {
  if (options === undefined || folder.history.length === 0) return []
  const { closed, open } = policyOf(folder.settings)
  const known = open.map(openingText)
  const isSame = (options.isOn ?? closed) === closed && options.open.every(entry => known.includes(entry))
  return isSame
    ? []
    : [
        `--firewall, --no-firewall and --open are for a new cluster; change "firewall" and "open" in ${folder.shown(SETTINGS_FILE)}, and apply that`,
      ]
}

/**
 * `chooseFirewall` returns the settings for a new cluster, and the plan's lines. One that runs keeps its settings.
 *
 * @param mayAsk a person is there, and has not turned questions off
 * @throws UserError
 */
export async function chooseFirewall(
  session: Session,
  options: FirewallOptions | undefined,
  { mayAsk, isDryRun }: { mayAsk: boolean; isDryRun: boolean },
): Promise<{ settings: FirewallSettings; lines: string[] }> {
  const { folder } = session
  const describe = (settings: FirewallSettings) =>
    settings.firewall
      ? `Firewall: on. Open are ${openWords(policyOf(settings).open.map(openingText))}.`
      : 'Firewall: off. Every port that an app publishes is PUBLIC.'
  if (options === undefined || folder.history.length > 0)
    return { settings: {}, lines: [describe(folder.settings)] }
  // A dry run asks nothing, and shows the plan for the default.
  const isOn =
    options.isOn ?? folder.settings.firewall ?? (mayAsk ? isDryRun || (await ask(session)) : undefined)
  if (isOn === undefined) {
    session.progress.note('warning: the cluster gets no firewall; choose with --firewall or --no-firewall')
    return { settings: {}, lines: [describe({})] }
  }
  if (!isOn) return { settings: { firewall: false }, lines: [describe({})] }
  const { settings, lines } = withPorts(folder.settings, options.open, await options.appPorts())
  return { settings, lines: [describe(settings), ...lines] }
}

async function ask({ asker }: Session): Promise<boolean> {
  for (let asked = 0; asked < QUESTIONS_MAX; asked++) {
    const answer = (await asker!.line(QUESTION)).trim()
    if (/^(y|yes|n|no|)$/i.test(answer)) return !/^n/i.test(answer)
  }
  throw new UserError('nothing was changed', 'answer y or n, or add --firewall or --no-firewall')
}

/** `listPorts` asks the machines that have joined for their ports. */
async function listPorts(session: Session, cluster: readonly Surveyed[]): Promise<Map<string, Listening>> {
  const joined = answering(cluster).filter(({ seen }) => seen.secret !== undefined)
  const found = new Map<string, Listening>()
  const one = async ({ machine }: (typeof joined)[number]) =>
    void found.set(machine.name, readListening(await (await session.reach.machine(machine)).run(LISTENERS)))
  if (joined.length > 0)
    await shown(session, "Listing the machines' ports", () => inParallel(joined, one, LOGINS_AT_ONCE_MAX))
  return found
}

/**
 * `firewallPlan` adds to each machine's change the listeners that it closes or opens.
 *
 * @returns these changes, the lines on what else they bring, and notes that hold without any change
 */
export async function firewallPlan(
  session: Session,
  cluster: readonly Surveyed[],
  pending: readonly Pending[],
): Promise<{ pending: readonly Pending[]; lines: string[]; notes: string[] }> {
  const policy = policyOf(session.folder.settings)
  const changing = pending.filter(({ seen }) => seen.secret && policyLines(seen.policy, policy).length > 0)
  if (!policy.closed && changing.length === 0) return { pending, lines: [], notes: [] }
  const found = await listPorts(session, cluster)
  const listed = pending.map(one => {
    const listening = found.get(one.machine.name)
    if (listening === undefined || !changing.includes(one)) return one
    const before = one.seen.policy ?? NO_POLICY
    const lines = [
      ...listenerLines(listening, before, policy),
      ...(policy.closed && !before.closed ? memoryLines(listening, one.seen.room.memoryBytes) : []),
    ].map(line => `  ${line}`)
    return { ...one, change: { ...one.change, lines: [...one.change.lines, ...lines] } }
  })
  const isTurned = changing.some(({ seen }) => (seen.policy?.closed ?? false) !== policy.closed)
  const earlier = cluster.flatMap(({ machine: { name } }) => (found.get(name)?.ignoresPolicy ? name : []))
  return {
    pending: listed,
    lines: isTurned ? (policy.closed ? TURNING_ON : [TURNING_OFF]) : [],
    notes: policy.closed && earlier.length > 0 ? [`Note that ${earlierLine(earlier)}.`] : [],
  }
}
