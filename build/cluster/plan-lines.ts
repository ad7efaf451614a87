import { type Disk, gigabytes } from './disks.ts'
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

function serverLines(
  { machine, stage, facts, erased, isOwnNetwork, needsNewKey }: Planned,
  settings: Settings,
): string[] {
  const old = `${facts.system} "${facts.hostname}", ${(facts.memoryBytes / 2 ** 30).toFixed(1)} GiB, up ${span(facts.uptimeS)}`
  const verb = settings.builder === 'cluster' ? 'builds and serves' : 'serves'
  const role = settings.updateServer === machine.name ? `; ${verb} the updates` : ''
  const head = `${machine.address}  ${STAGES[stage] || old}${role}`
  if (erased.length === 0) return [head]
  const isFresh = stage !== 'memory'
  const { runs, network } = facts
  const shown = [...runs.slice(0, RUNS_SHOWN_MAX), ...(runs.length > RUNS_SHOWN_MAX ? ['and more'] : [])]
  const kept = facts.disks.filter(disk => !erased.includes(disk) && !disk.isRemovable)
  return [
    head,
    ...erased.map((disk, at) => `ERASES ${describeDisk(disk)}${remarkOn(disk, at, facts.usedBytes)}`),
    ...(stage === 'foreign' && runs.length > 0 ? [`STOPS  ${shown.join(', ')}`] : []),
    ...kept.map(disk => `keeps  ${describeDisk(disk)}`),
    ...(isOwnNetwork ? [`uses   the network of machines/${machine.name}/`] : []),
    ...(isFresh && !isOwnNetwork
      ? [`keeps  ${network.keeps.join(', ')}`, ...network.warnings.map(line => `note:  ${line}`)]
      : []),
    ...(needsNewKey ? ['note:  it gets a new SSH host key'] : []),
  ]
}

function describeDisk({ name, size, serial, holds }: Disk): string {
  return [name, gigabytes(size), ...(serial ? [`serial ${serial}`] : []), holds.join(' + ') || 'empty'].join(
    ', ',
  )
}

function remarkOn({ mounts, isInArray }: Disk, at: number, usedBytes: number): string {
  if (at > 0) return isInArray ? '. Orlop does not mirror its system disk' : '. It stays empty'
  return mounts.includes('/') ? `, ${gigabytes(usedBytes)} in use` : ''
}

function span(seconds: number): string {
  const [size, unit] = seconds >= 86_400 ? [86_400, 'day'] : seconds >= 3600 ? [3600, 'hour'] : [60, 'minute']
  return counted(Math.floor(seconds / size), unit)
}

/** `counted` writes a number with its noun. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
