import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { parseDestination } from './destination.ts'
import { MACHINE_NAME, MACHINE_NAME_RULE, MACHINES_MAX, type Machine } from './settings.ts'

/** `Named` is a server of the command line. */
export interface Named {
  name: string
  ssh: string
}

/** `nameServers` reads `[NAME=]DESTINATION…`. A server that the folder knows keeps its name. @throws UserError */
export function nameServers(operands: readonly string[], machines: readonly Machine[]): Named[] {
  const placeOf = (ssh: string): string => {
    const { host, port } = parseDestination(ssh)
    return `${host.toLowerCase()} ${port}`
  }
  const typed = operands.map(operand => {
    const [, given, ssh] = /^(?:([^=@]*)=)?(.*)$/s.exec(operand)!
    if (given !== undefined && !MACHINE_NAME.test(given))
      throw new UserError(`the name '${printable(given)}' must have ${MACHINE_NAME_RULE}`)
    const known = machines.find(one => placeOf(one.ssh) === placeOf(ssh!))
    if (known !== undefined && (given ?? known.name) !== known.name)
      throw new UserError(
        `${ssh} is ${known.name} already`,
        `run \`orlop cluster remove ${known.name}\` first`,
      )
    const holder = machines.find(one => one.name === given && one !== known)
    if (holder !== undefined)
      throw new UserError(
        `${given} is ${holder.ssh} already`,
        'choose another name, or remove that machine first',
      )
    return { name: given ?? known?.name, ssh: ssh! }
  })
  const taken = new Set([...machines, ...typed].map(({ name }) => name))
  let number = 0
  const named = typed.map(({ name, ssh }) => {
    while (name === undefined) {
      const next = `core-${String(++number).padStart(2, '0')}`
      if (!taken.has(next)) name = next
    }
    return { name, ssh }
  })
  const twice = named.find((one, at) => named.findIndex(other => other.name === one.name) < at)
  if (twice !== undefined) throw new UserError(`${twice.name} is named twice`, 'name each server once')
  if (new Set([...machines, ...named].map(({ name }) => name)).size > MACHINES_MAX)
    throw new UserError(`a cluster has ${MACHINES_MAX} machines at most`)
  return named
}

/** `meansServer` tells whether a word of `--erase` or `--disk` is one of the ways to name a server. */
export function meansServer(
  word: string,
  { name, ssh }: Named,
  ...addresses: (string | undefined)[]
): boolean {
  return [name, ssh, parseDestination(ssh).host, ...addresses].includes(word)
}

/** `readDiskWishes` reads `NAME=DISK[,DISK]…`, and returns the disks by the names of the servers. @throws UserError */
export function readDiskWishes(flags: readonly string[], servers: readonly Named[]): Map<string, string[]> {
  const entries = flags.map((flag): [string, string[]] => {
    const [, word, list] = /^(.+)=((?:(?:\/dev\/)?[a-z][a-z0-9]*,?)+)$/.exec(flag) ?? []
    const server = servers.find(one => meansServer(word ?? '', one))
    if (server === undefined)
      throw new UserError(
        `--disk ${printable(flag)} names no server and disk`,
        `write --disk ${servers[0]?.name}=sda`,
      )
    return [server.name, [...new Set(list!.replaceAll('/dev/', '').split(',').filter(Boolean))]]
  })
  if (new Map(entries).size < entries.length)
    throw new UserError('--disk names a server twice', 'list its disks with commas')
  return new Map(entries)
}

/** `readBootFlags` returns the names of the servers that `--boots-from-disk` means. @throws UserError */
export function readBootFlags(words: readonly string[], servers: readonly Named[]): string[] {
  return words.map(word => {
    const server = servers.find(one => meansServer(word, one))
    if (server === undefined)
      throw new UserError(
        `--boots-from-disk ${printable(word)} names no server`,
        `write --boots-from-disk ${servers[0]?.name}`,
      )
    return server.name
  })
}
