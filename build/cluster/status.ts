import { decodeReport } from '#lib/fixes/codec.ts'
import { fixesLines, fixesTrouble, waitingFixes, warningsOf } from '#lib/fixes/judge.ts'
import type { Fix, Report } from '#lib/fixes/report.ts'
import { DOCKER_ENV } from '#lib/mesh-files.ts'
import { printable } from '#lib/printable.ts'
import { tableLines } from '#lib/text/table.ts'
import type { Status as AgentStatus } from '../../update-engine/agent/status.ts'
import type { Group, Rollout } from '../../update-engine/server/api.ts'
import { describeOrlop, type OrlopVersion } from '../version.ts'
import { membersWanted } from './etcd.ts'
import { openWords } from './firewall.ts'
import { earlierLine, type LoadedFirewall, loadedOf } from './listeners.ts'
import { LOADERS_COMMAND, LOADERS_FILE, loaderNotes } from './loaders.ts'
import { newestOrlop } from './order.ts'
import { after, jsonOf, linesOf, type Script, sectionsScript } from './script.ts'
import { REPORT_COMMAND } from './scripts/builder.ts'
import { lockIdOf } from './scripts/members.ts'
import { RELEASES_FOLDER } from './scripts/places.ts'
import { request } from './scripts/updates.ts'
import { builderOf, installed, type Machine, type Settings } from './settings.ts'
import { answering, CURL, type Seen, SURVEY_COMMANDS, type Surveyed, speakerOf } from './survey.ts'

/** `Status` is the answer of `status --json`. */
export interface Status {
  id: string
  machines: MachineStatus[]
  /** The names of those who hold the reboot lock; null without a majority. */
  lock: string[] | null
  rollout: Pick<Rollout, 'version' | 'state'> | null
  /** The builder's report; null without a builder. */
  builder: Omit<Report, 'memory'> | null
  /** The Orlop that builds the next release; null without a builder, or for one from before 0.5.0. */
  builderOrlop?: OrlopVersion | null
  /** The fixes that some machine lacks. */
  waiting: Fix[]
  /** Each of them needs a person. */
  problems: string[]
  notes: string[]
}

interface MachineStatus {
  name: string
  address: string
  state: 'healthy' | 'unhealthy' | 'unreachable'
  /** That of its release. */
  version: string | null
  /** The Orlop that has built this release; null if it is from before 0.5.0, or the machine is unreachable. */
  orlop?: OrlopVersion | null
  etcd: 'member' | 'learner' | 'proxy' | null
  /** The version that is installed, and waits for a restart. */
  waiting: string | null
  /** The policy that its kernel has now; null if its meshd does not answer. */
  firewall?: LoadedFirewall | null
}

/** `statusScript` is the survey, with what only a person wants to know. */
export function statusScript(machine: Machine, settings: Settings): Script {
  return sectionsScript('status', {
    ...SURVEY_COMMANDS,
    failed: "systemctl list-units --failed --plain --no-legend | cut -d ' ' -f 1",
    fleet: after(
      'members',
      `systemctl is-active --quiet fleet.service && ${CURL} --unix-socket /run/fleet.sock localhost/fleet/v1/machines`,
    ),
    peers: 'meshctl status --json',
    outside: `systemctl is-active --quiet docker.service && [ ! -e ${DOCKER_ENV} ] && echo yes`,
    agent: 'update_engine_client -status -json',
    report: after('members', REPORT_COMMAND),
    loaders: LOADERS_COMMAND,
    ...(settings.updateServer === machine.name && {
      group: request(machine, 'GET', 'groups/stable'),
      newestLoaders: `cat ${RELEASES_FOLDER}/${LOADERS_FILE}`,
    }),
  })
}

/**
 * `statusOf` judges a cluster.
 *
 * @param differing names the machines that are not as the folder says
 * @param waitsForKeys the next builder needs the root key first, which the caller tells
 */
export function statusOf(
  settings: Settings,
  cluster: readonly Surveyed[],
  differing: readonly string[],
  nowMs: number,
  waitsForKeys = false,
): Status {
  const etcdHost = speakerOf(cluster)?.seen
  const problems: string[] = []
  const machines = cluster.map(({ machine, seen, trouble }): MachineStatus => {
    const { name, address } = machine
    const own = seen === undefined ? [`is unreachable: ${trouble}`] : problemsOf(machine, seen, cluster)
    problems.push(...own.map(problem => `${name} ${problem}`))
    const member = etcdHost?.members.find(one => one.address === address)
    const agent = jsonOf<AgentStatus>(seen?.sections.agent)
    return {
      name,
      address,
      state: seen === undefined ? 'unreachable' : own.length > 0 ? 'unhealthy' : 'healthy',
      version: seen?.version ?? null,
      orlop: seen?.orlop ?? null,
      etcd:
        etcdHost === undefined
          ? null
          : member === undefined
            ? 'proxy'
            : member.isLearner
              ? 'learner'
              : 'member',
      waiting: agent?.operation === 'UPDATED_NEED_REBOOT' ? printable(`${agent.newVersion}`) : null,
      firewall: loadedOf(seen?.sections.peers) ?? null,
    }
  })
  const voters = etcdHost?.members.filter(({ isLearner }) => !isLearner).length ?? 0
  if (etcdHost === undefined)
    problems.push('etcd has no majority; see docs/production.md, "When the majority is lost"')
  else if (voters < membersWanted(cluster.length) || voters === 2)
    problems.push(`etcd has ${voters} members; run \`orlop cluster apply\``)
  const holders = etcdHost?.lockHolders ?? []
  // The holder's own machine may be the one that is down.
  const asked = speakerOf(cluster)?.machine.name
  for (const { machine, seen } of cluster)
    if (holders.includes(lockIdOf(machine.name)) && seen?.isHolding !== true)
      problems.push(
        `a command has left the reboot lock behind; run \`orlop cluster ssh ${asked} locksmithctl unlock ${lockIdOf(machine.name)}\``,
      )
  const server = cluster.find(({ machine }) => machine.name === settings.updateServer)
  const group = jsonOf<Group>(server?.seen?.sections.group)
  if (server?.seen !== undefined) problems.push(...updateProblems(server.machine, group, machines))
  if (builderOf(settings) !== undefined && server?.seen && !server.seen.order && !waitsForKeys)
    problems.push(`${server.machine.name} has no builder; run \`orlop cluster apply\``)
  const { problems: late, ...fixes } = fixesOf(cluster, nowMs)
  problems.push(...firewallProblems(cluster), ...late)
  const { rollout } = group ?? {}
  return {
    id: settings.id,
    machines,
    lock:
      etcdHost === undefined
        ? null
        : holders.map(id => settings.machines.find(({ machineId }) => machineId === id)?.name ?? id),
    rollout: rollout ? { version: printable(`${rollout.version}`), state: rollout.state } : null,
    ...fixes,
    builderOrlop: builderOrlopOf(cluster),
    problems: problems.map(printable),
    notes: [...notesOf(settings, differing), ...loaderNotes(server, cluster)],
  }
}

/** `firewallProblems` names the machines whose kernels lack the policy that has been applied to them. */
function firewallProblems(cluster: readonly Surveyed[]): string[] {
  const earlier: string[] = []
  const problems: string[] = []
  for (const { machine, seen } of answering(cluster)) {
    const loaded = loadedOf(seen.sections.peers)
    if (loaded === undefined) continue
    if (loaded.ignoresPolicy) earlier.push(...(seen.policy?.closed ? [machine.name] : []))
    else if (loaded.failure !== undefined)
      problems.push(
        `the firewall of ${machine.name} has failed: ${loaded.failure}; run \`orlop cluster apply\``,
      )
    else if (seen.policy?.closed && !loaded.closed)
      problems.push(
        `${machine.name} has not loaded its firewall; see \`orlop cluster ssh ${machine.name} meshctl status\``,
      )
  }
  return [...(earlier.length > 0 ? [earlierLine(earlier)] : []), ...problems]
}

function notesOf(settings: Settings, differing: readonly string[]): string[] {
  const unfinished = settings.machines.filter(one => !installed(settings).includes(one))
  return [
    ...(settings.builder === 'here'
      ? ['fixes arrive only by `orlop cluster update`; see docs/builder.md']
      : []),
    ...unfinished.map(
      ({ name }) => `${name} is not installed; type its \`create\` or \`add\` again, or remove it`,
    ),
    ...(differing.length > 0
      ? [`this folder differs from ${differing.join(', ')}; see \`orlop cluster apply --dry-run\``]
      : []),
  ]
}

function fixesOf(
  cluster: readonly Surveyed[],
  nowMs: number,
): Pick<Status, 'builder' | 'waiting' | 'problems'> {
  const text = jsonOf<{ node: { value: string } }>(speakerOf(cluster)?.seen.sections.report)?.node?.value
  const report = decodeReport(text)
  if (report === undefined) return { builder: null, waiting: [], problems: [] }
  const versions = answering(cluster).map(({ seen }) => seen.version)
  const troubles = [fixesTrouble(report, versions, nowMs) ?? [], warningsOf(report, nowMs)].flat()
  const problems = troubles.map(({ what, why }) => `${what}: ${why}`)
  const { memory: _, ...builder } = report
  return { builder, waiting: waitingFixes(report, versions), problems }
}

function updateProblems(
  server: Machine,
  { id, rollout }: Partial<Group> = {},
  machines: readonly MachineStatus[],
): string[] {
  if (id === undefined)
    return [`the update server on ${server.name} does not answer; run \`orlop cluster apply\``]
  if (rollout?.state === 'halted') return [`the roll-out of ${rollout.version} is halted: ${rollout.why}`]
  if (rollout?.stalled) return [`the roll-out of ${rollout.version} is stalled: ${rollout.stalled.text}`]
  // A new update server does not know the roll-out of the former one, which may have been halted for a reason.
  const versions = new Set(machines.flatMap(({ version, waiting }) => waiting ?? version ?? []))
  return !rollout && versions.size > 1
    ? ['the machines have different versions, and no roll-out runs; run `orlop cluster update`']
    : []
}

function problemsOf({ name, machineId }: Machine, seen: Seen, cluster: readonly Surveyed[]): string[] {
  if (seen.secret === undefined) return ['has not joined the cluster; run `orlop cluster apply`']
  const { failed, fleet = '', peers, outside, agent } = seen.sections
  const lines = jsonOf<{ members: { address: string; state: string }[] }>(peers)?.members
  // A machine that is down is reported once, and not by each of the others.
  const cutOff = cluster.filter(
    one => one.seen && lines?.some(line => line.address === one.machine.address && line.state === 'down'),
  )
  const { hasFailed, reason } = jsonOf<AgentStatus>(agent) ?? {}
  const hasMajority = speakerOf(cluster) !== undefined
  return [
    ...(lines === undefined ? ['runs no mesh'] : []),
    ...cutOff.map(({ machine }) => `does not reach ${machine.name} through the mesh`),
    ...(outside
      ? [
          `runs Docker outside the mesh, where no app starts; see \`orlop cluster ssh ${name} meshctl status\``,
        ]
      : []),
    ...((hasMajority ? !seen.etcd.hasMajority : !seen.etcd.isRunning)
      ? ['has an etcd that does not answer']
      : []),
    ...(seen.etcd.hasMajority && !fleet.includes(machineId!) ? ['is not listed by fleet'] : []),
    // The builder's report says why it has failed.
    ...linesOf(failed).flatMap(unit =>
      unit === 'orlop-builder.service' ? [] : `has the failed unit ${unit}`,
    ),
    ...(seen.isUnfinished ? ['has a configuration that was applied in part; run `orlop cluster apply`'] : []),
    ...(hasFailed ? [`could not check for updates or take one: ${reason}`] : []),
  ]
}

function builderOrlopOf(cluster: readonly Surveyed[]): OrlopVersion | null {
  const all = cluster.map(({ seen }) => seen?.order?.orlop)
  const newest = newestOrlop(all)
  if (newest === undefined) return null
  const imageCommit = all.find(one => one?.commit === newest.commit)?.imageCommit
  return typeof imageCommit === 'string' ? { ...newest, imageCommit } : newest
}

function orlopLines({ machines, builderOrlop }: Status): string[] {
  const groups = Map.groupBy(
    machines.filter(({ version }) => version !== null),
    ({ orlop }) => (orlop ? describeOrlop(orlop) : 'from before 0.5.0'),
  )
  const lines = [...groups].map(([orlop, group]) => {
    const names = group.length === machines.length ? 'all machines' : group.map(({ name }) => name).join(', ')
    return `Orlop ${orlop}: ${names}`
  })
  if (!builderOrlop) return lines
  const built = describeOrlop({ ...builderOrlop, commit: builderOrlop.imageCommit ?? builderOrlop.commit })
  return groups.has(built) ? lines : [...lines, `Orlop ${describeOrlop(builderOrlop)}: the builder`]
}

function firewallLines({ machines }: Status): string[] {
  const groups = Map.groupBy(
    machines.filter(({ firewall }) => firewall),
    ({ firewall }) => (firewall?.closed ? `on, open are ${openWords(firewall.open)}` : 'off'),
  )
  return [...groups].map(([state, group]) => {
    const names = group.length === machines.length ? '' : ` of ${group.map(({ name }) => name).join(', ')}`
    return `firewall${names}: ${state}`
  })
}

/** `statusLines` writes a status for people. */
export function statusLines(status: Status, nowMs: number): string[] {
  const { machines, lock, rollout, builder, problems, notes } = status
  const rows = [
    ['NAME', 'ADDRESS', 'STATE', 'ETCD', 'VERSION'],
    ...machines.map(({ name, address, state, etcd, version, waiting }) => [
      name,
      address,
      state,
      etcd ?? '-',
      `${version ?? '-'}${waiting === null ? '' : `, restarts into ${waiting}`}`,
    ]),
  ]
  return [
    ...tableLines(rows),
    ...orlopLines(status),
    ...firewallLines(status),
    `reboot lock: ${lock === null ? 'unknown' : lock.join(', ') || 'free'}`,
    ...(rollout === null ? [] : [`roll-out of ${rollout.version}: ${rollout.state}`]),
    ...(builder === null
      ? []
      : fixesLines(
          builder,
          machines.flatMap(({ version }) => version ?? []),
          nowMs,
        )),
    ...notes.map(line => `note: ${line}`),
    ...problems.map(line => `problem: ${line}`),
  ]
}
