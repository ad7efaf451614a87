import { counted } from '#lib/text/words.ts'
import type { Mounted } from './block-devices.ts'
import { type Disk, gigabytes, hasSystem, partnersOf } from './disks.ts'
import { membersWanted } from './etcd.ts'
import type { Login } from './logins.ts'
import type { Planned, Stage } from './plan.ts'
import type { Settings } from './settings.ts'
import { shortWindowLine } from './window.ts'

export { counted }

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
    ...[shortWindowLine(window, machines.length) ?? []].flat(),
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
    ...erased.flatMap((disk, at) => [
      `ERASES ${describeDisk(disk)}${usageOf(disk, erased)}${remarkOn(erased, at)}`,
      ...unmountedLines(disk, erased),
    ]),
    ...(stage === 'foreign' ? stopLines(facts) : []),
    ...kept.map(disk => `keeps  ${describeDisk(disk)}`),
    ...(isOwnNetwork ? [`uses   the network of machines/${machine.name}/`] : []),
    ...(isFresh && !isOwnNetwork ? [`keeps  ${network.keeps.join(', ')}`] : []),
    ...[
      ...diskNotes(erased, facts),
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
  return `, ${isSure ? '' : 'at least '}${sum} in use (${listed(own.map(name))})`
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

/** `unmountedLines` names what df does not count, such as the disks of guests, or another system. */
function unmountedLines(disk: Disk, erased: readonly Disk[]): string[] {
  const before = erased.slice(0, erased.indexOf(disk)).flatMap(({ unmounted = [] }) => unmounted)
  const own = (disk.unmounted ?? []).filter(one => !before.some(({ name }) => name === one.name))
  const names = own
    .sort((a, b) => b.size - a.size)
    .map(({ name, content, size }) => `${name} ${gigabytes(size)}${content && ` (${content})`}`)
  return own.length === 0 ? [] : [`       with it goes what is not mounted: ${listed(names)}`]
}

function listed(names: readonly string[]): string {
  const rest = names.length > MOUNTS_SHOWN_MAX ? [`and ${names.length - MOUNTS_SHOWN_MAX} smaller ones`] : []
  return [...names.slice(0, MOUNTS_SHOWN_MAX), ...rest].join(', ')
}

function diskNotes(erased: readonly Disk[], { disks }: Planned['facts']): string[] {
  const [first] = erased as [Disk]
  const names = [first, ...partnersOf(first, erased)].map(({ name }) => name)
  const isMirror = first.spans.some(span => /^raid10? /.test(span))
  const kind = isMirror ? 'mirror' : first.isInArray ? 'RAID' : 'volume'
  const loss = `Orlop does not mirror its system disk, so the machine is lost if ${first.name} fails`
  const others = disks.filter(one => !erased.includes(one))
  const running = others.find(({ mounts }) => mounts.includes('/'))
  const bootable = others.find(one => hasSystem(one) || one.boot?.hasCode)
  const notes = [
    names.length > 1 && `the ${kind} of ${names.join(' and ')} is given up: ${loss}`,
    first.isInFirmwareArray && "the firmware's RAID mode may have to be turned off before it starts",
    running !== undefined
      ? `the server must start ${first.name}, and not ${running.name}; if that is a rescue system, end the rescue mode when this command says so`
      : bootable &&
        `${bootable.name} can be started too; see that ${first.name} comes first in the boot order`,
  ]
  return notes.filter(line => typeof line === 'string')
}

function span(seconds: number): string {
  const [size, unit] = seconds >= 86_400 ? [86_400, 'day'] : seconds >= 3600 ? [3600, 'hour'] : [60, 'minute']
  return counted(Math.floor(seconds / size), unit)
}
