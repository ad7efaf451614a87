import type { Mounted } from './block-devices.ts'
import { type Disk, gigabytes, hasSystem, partnersOf } from './disks.ts'
import { membersWanted } from './etcd.ts'
import type { Login } from './logins.ts'
import type { Planned, Stage } from './plan.ts'
import type { Settings } from './settings.ts'

const STAGES: Record<Stage, string> = {
  foreign: '',
  disc: 'runs the disc',
  memory: 'runs Orlop from memory',
  written: 'has Orlop on its disk, and restarts',
  installed: 'runs Orlop',
  spare: 'runs Orlop, and joins as it is',
}
const RUNS_SHOWN_MAX = 12
const MOUNTS_SHOWN_MAX = 40

/** `planLines` describes what happens to each server. `settings` has all machines, the planned ones too. */
export function planLines(
  planned: readonly Planned[],
  settings: Settings,
  logins: readonly Login[],
): string[] {
  const width = Math.max(...planned.map(({ machine }) => machine.name.length)) + 2
  const lines = planned.flatMap(one => {
    const [head, ...rest] = serverLines(one, settings)
    return [`${one.machine.name.padEnd(width)}${head}`, ...rest.map(line => `${' '.repeat(width)}${line}`)]
  })
  const { machines, window, variant } = settings
  const when = window === 'any' ? 'at any time' : `${window.replace('-', ' to ')} UTC`
  const etcd =
    membersWanted(machines.length) > 1
      ? 'etcd has three members, so one machine may fail.'
      : `etcd has one member, so there is no failover${machines.length > 1 ? ' before a third machine' : ''}.`
  return [
    ...lines,
    `Variant: ${variant}. ${etcd}`,
    `Logins: ${logins.map(({ label }) => label).join(', ')}.`,
    settings.builder === 'cluster'
      ? `${settings.updateServer} takes Debian's and Node's fixes every night, and has the keys that sign them. Expect a restart about every week.`
      : 'Fixes arrive only when you run `orlop cluster update`, which belongs in cron or CI.',
    `Restarts for updates: ${when}, one machine at a time. Apps with data on it are down meanwhile.`,
  ]
}

function serverLines(planned: Planned, settings: Settings): string[] {
  const { machine, stage, facts, erased, isOwnNetwork, needsNewKey, notes = [] } = planned
  const { reachedAt = machine.address } = planned
  const memory = (facts.memoryBytes + (facts.crashBytes ?? 0)) / 2 ** 30
  const old = `${facts.system} "${facts.hostname}", ${memory.toFixed(1)} GiB, up ${span(facts.uptimeS)}`
  const verb = settings.builder === 'cluster' ? 'builds and serves' : 'serves'
  const role = settings.updateServer === machine.name ? `; ${verb} the updates` : ''
  const inside = reachedAt === machine.address ? '' : ` (${machine.address} in the cluster)`
  const head = `${reachedAt}${inside}  ${STAGES[stage] || old}${role}`
  if (erased.length === 0) return [head]
  const isFresh = stage !== 'memory'
  const { network } = facts
  const kept = facts.disks.filter(disk => !erased.includes(disk) && !disk.isRemovable)
  return [
    head,
    ...erased.map(
      (disk, at) => `ERASES ${describeDisk(disk)}${usageOf(disk, erased)}${remarkOn(erased, at)}`,
    ),
    ...(stage === 'foreign' ? stopLines(facts) : []),
    ...kept.map(disk => `keeps  ${describeDisk(disk)}`),
    ...(isOwnNetwork ? [`uses   the network of machines/${machine.name}/`] : []),
    ...(isFresh && !isOwnNetwork ? [`keeps  ${network.keeps.join(', ')}`] : []),
    ...[
      ...diskNotes(erased, kept),
      ...notes,
      ...(isFresh && !isOwnNetwork ? network.warnings : []),
      ...(needsNewKey ? ['it gets a new SSH host key'] : []),
    ].map(line => `note:  ${line}`),
  ]
}

function stopLines({ runs, unread }: Planned['facts']): string[] {
  const shown = [...runs.slice(0, RUNS_SHOWN_MAX), ...(runs.length > RUNS_SHOWN_MAX ? ['and more'] : [])]
  if (unread?.listening !== undefined) shown.push(`all its programs; ${unread.listening}`)
  return shown.length > 0 ? [`STOPS  ${shown.join(', ')}`] : []
}

/** `usageOf` adds up what is mounted from a disk. A file system on several disks is counted with the first. */
function usageOf(disk: Disk, erased: readonly Disk[]): string {
  const before = erased.slice(0, erased.indexOf(disk)).flatMap(({ mounted = [] }) => mounted)
  const own = (disk.mounted ?? []).filter(one => !before.some(({ source }) => source === one.source))
  if (own.length === 0) return ''
  own.sort((a, b) => (b.usedBytes ?? Infinity) - (a.usedBytes ?? Infinity) || 0)
  const sum = gigabytes(own.reduce((all, { usedBytes = 0 }) => all + usedBytes, 0))
  const isSure = own.every(({ usedBytes }) => usedBytes !== undefined)
  if (isSure && own.length === 1) return `, ${sum} in use on ${own[0]!.target}`
  const name = ({ target, usedBytes }: Mounted) =>
    `${target} ${usedBytes === undefined ? 'of unknown size' : gigabytes(usedBytes)}`
  const rest = own.length > MOUNTS_SHOWN_MAX ? [`and ${own.length - MOUNTS_SHOWN_MAX} smaller ones`] : []
  const names = [...own.slice(0, MOUNTS_SHOWN_MAX).map(name), ...rest]
  return `, ${isSure ? '' : 'at least '}${sum} in use (${names.join(', ')})`
}

function describeDisk({ name, size, serial, holds }: Disk): string {
  return [name, gigabytes(size), ...(serial ? [`serial ${serial}`] : []), holds.join(' + ') || 'empty'].join(
    ', ',
  )
}

function remarkOn(erased: readonly Disk[], at: number): string {
  if (at > 0) return '. It stays empty'
  return erased.length > 1 ? '. It gets Orlop' : ''
}

function diskNotes(erased: readonly Disk[], kept: readonly Disk[]): string[] {
  const [first] = erased as [Disk]
  const array = [first, ...partnersOf(first, erased)]
  const levels = new Set(first.spans.flatMap(span => /^raid\d+/.exec(span) ?? []))
  const kind = !first.isInArray
    ? 'volume'
    : [...levels].every(one => /^raid10?$/.test(one))
      ? 'mirror'
      : 'RAID'
  const names = array.map(({ name }) => name).join(' and ')
  const loss = `Orlop does not mirror its system disk, so the machine is lost if ${first.name} fails`
  const other = kept.find(one => hasSystem(one) || one.mounts.includes('/'))
  const isRescue = other?.mounts.includes('/') && first.mounts.length === 0
  return [
    ...(array.length > 1
      ? [`the ${levels.size === 0 && first.isInArray ? 'RAID' : kind} of ${names} is given up: ${loss}`]
      : []),
    ...(isRescue
      ? [
          `the server must start ${first.name}, and not ${other!.name}: end the rescue mode when this command says so`,
        ]
      : []),
  ]
}

function span(seconds: number): string {
  const [size, unit] = seconds >= 86_400 ? [86_400, 'day'] : seconds >= 3600 ? [3600, 'hour'] : [60, 'minute']
  return counted(Math.floor(seconds / size), unit)
}

/** `counted` writes a number with its noun. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
