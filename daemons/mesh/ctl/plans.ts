// The plans of meshctl's commands. A plan asks meshd only questions that every release answers.

import type { Flags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import type { StatusLine } from '../core/commands.ts'
import { decodeNetwork } from '../core/settings.ts'
import type { Io } from './io.ts'

interface Call {
  operands: readonly string[]
  flags: Flags
  io: Pick<Io, 'ask'>
}

const NEW_SECRET = "To replace: the cluster's secret; the old one lets no new or diskless machine in any more"

/** `planNewSecret` is the plan of `meshctl secret new`. */
export async function planNewSecret(): Promise<string[]> {
  return [NEW_SECRET]
}

/** `planRemove` names the members, and says whether the secret goes with them. @throws UserError */
export async function planRemove({ operands, flags, io }: Call): Promise<string[]> {
  const members = await membersOf(io)
  const found = operands.map(word => {
    const named = members.filter(({ name, address }) => name === word || address === word)
    if (named.length > 1)
      throw new UserError(`${named.length} members are called ${word}`, 'give the first address')
    if (named[0]?.state === 'this machine')
      throw new UserError(`${word} is this machine`, 'remove it from another one')
    // The status has only the first of a member's addresses.
    if (named.length === 0 && !/^[\d.]+$|:/.test(word))
      throw new UserError(`no member is called ${word}`, 'see meshctl status')
    return named[0]
  })
  const isSecretLost = !flags.on('keep-secret') && found.some(member => member?.state !== 'guest')
  return [
    ...found.map((one, at) =>
      one
        ? `To remove: ${one.name} (${one.address}), ${one.state}`
        : `To remove: the member at ${operands[at]}, if there is one`,
    ),
    ...(isSecretLost ? [NEW_SECRET] : []),
  ]
}

/** `planAllow` is empty for the list. */
export async function planAllow({ operands: [network] }: Call): Promise<string[]> {
  return network === undefined
    ? []
    : [`To allow: ${decodeNetwork(network, 'network')}; whoever can send from there is root on all machines`]
}

/** `planDisallow` is the plan of `meshctl disallow`. */
export async function planDisallow({ operands }: Call): Promise<string[]> {
  return [
    `To disallow: ${decodeNetwork(operands[0], 'network')}; it reaches the guarded ports no more, unless coreos.mesh.allow names it`,
  ]
}

/** `planGuest` is empty for a guest that exists, whose file is only printed again. */
export async function planGuest({ operands: [name], flags, io }: Call): Promise<string[]> {
  if ((await membersOf(io)).some(one => one.name === name && one.state === 'guest')) return []
  const place = flags.given('address') ? ` at ${flags.text('address')}` : ''
  return [`To let in: the guest ${name}${place}, with a new key; it can become root on all machines`]
}

/** `planClose` names the strangers that this machine has seen. */
export async function planClose({ io }: Call): Promise<string[]> {
  const { status, strangers } = await io.ask({ kind: 'status' })
  if (status.closed) return []
  return [
    'To close: the guarded ports of all machines, for good',
    ...(strangers.length > 0
      ? [`To shut out: ${strangers.join(', ')}, seen here in the last 10 minutes`]
      : []),
  ]
}

async function membersOf(io: Call['io']): Promise<StatusLine[]> {
  return (await io.ask({ kind: 'status' })).status.lines.filter(({ name }) => name !== null)
}
