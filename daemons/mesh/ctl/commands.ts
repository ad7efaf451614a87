import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { isSecret } from '../core/settings.ts'
import { guestFile } from './guest.ts'
import type { Io } from './io.ts'
import { planAllow, planClose, planDisallow, planGuest, planNewSecret, planRemove } from './plans.ts'
import { heardLine, nameLines, statusLines } from './print.ts'
import type { Answers } from './protocol.ts'

export interface Call {
  operands: readonly string[]
  flags: Flags
  io: Io
}

export interface Command {
  /** One word or two. */
  name: string
  /** As the help shows them. */
  operands: string
  fits(operands: readonly string[]): boolean
  flags: readonly FlagSpec[]
  summary: string
  description: string
  /** A command that changes something has a plan, and so takes `--dry-run` and `--yes`. */
  plan?(call: Call): Promise<string[]>
  /** Returns the exit status, or nothing for 0. */
  run(call: Call): Promise<number | undefined>
}

const none = (operands: readonly string[]): boolean => operands.length === 0
const one = (operands: readonly string[]): boolean => operands.length === 1
const toggle = (name: string, usage: string): FlagSpec => ({ names: [name], type: 'bool', usage })

const JSON_FLAG = toggle('json', 'print JSON')
const WITHOUT_MAJORITY = toggle('force', 'go on although half of the machines that stay, or more, are not up')

export const COMMANDS: readonly Command[] = [
  {
    name: 'status',
    operands: '',
    fits: none,
    flags: [JSON_FLAG],
    summary: 'list machines and guests, and say why one is down',
    description: `A line without a name is a seed: a host that the settings name, and that is not a member yet.
The exit status is 1 if a machine or a seed is down.`,
    async run({ flags, io }) {
      const answer = await io.ask({ kind: 'status' })
      const { status, strangers, dropped, firewall, warnings } = answer
      const { closed, epoch, lines: members } = status
      if (flags.on('json')) printJson(io, { closed, epoch, members, strangers, dropped, firewall, warnings })
      else print(io.out, statusLines(answer))
      return members.some(({ state }) => state === 'down') ? 1 : 0
    },
  },
  {
    name: 'secret',
    operands: '',
    fits: none,
    flags: [],
    summary: 'print the secret with which a new machine joins',
    description: `Put it into the new machine's user-data, as coreos.mesh.secret. Whoever has it can become root on all
machines.`,
    run: async ({ io }) => print(io.out, [(await io.ask({ kind: 'secret' })).secret]),
  },
  {
    name: 'secret make',
    operands: '',
    fits: none,
    flags: [],
    summary: 'print a random secret for a new cluster',
    description: 'It changes nothing, and needs no daemon.',
    run: async ({ io }) => print(io.out, [io.random()]),
  },
  {
    name: 'secret new',
    operands: '[-]',
    fits: operands => ['', '-'].includes(operands.join(' ')),
    flags: [WITHOUT_MAJORITY],
    summary: "replace the cluster's secret, and print the new one",
    description: `The new secret is random, or with - it is read from standard input. No connection breaks, and members
keep working with their old user-data. The old secret lets nobody in any more.`,
    plan: planNewSecret,
    async run({ operands, flags, io }) {
      const secret = operands.length === 0 ? null : (await io.input()).trim().toLowerCase()
      if (secret !== null && !isSecret(secret))
        throw new UserError(
          'invalid secret on standard input',
          'give 64 hex digits, as from meshctl secret make',
        )
      return printChange(io, await io.ask({ kind: 'new-secret', secret, force: flags.on('force') }))
    },
  },
  {
    name: 'remove',
    operands: 'NAME...',
    fits: operands => operands.length > 0,
    flags: [
      toggle('keep-secret', 'keep the secret: only for a machine whose disk and user-data are safe'),
      WITHOUT_MAJORITY,
    ],
    summary: 'shut machines or guests out, by name or address',
    description: `A machine knows the secret, so its removal replaces the secret and prints the new one. It works without
etcd. Run it on a machine that stays.`,
    plan: planRemove,
    async run({ operands: names, flags, io }) {
      const answer = await io.ask({
        kind: 'remove',
        names,
        keepSecret: flags.on('keep-secret'),
        force: flags.on('force'),
      })
      printChange(io, answer)
      const advice = answer.etcdMembers.map(id => `etcd still lists it; run: etcdctl member remove ${id}`)
      return print(io.err, [...advice, ...answer.warnings])
    },
  },
  {
    name: 'allow',
    operands: '[CIDR]',
    fits: operands => operands.length <= 1,
    flags: [],
    summary: 'let an address or a network use the guarded ports; or list those that may',
    description: `It counts on all machines and in both directions, besides coreos.mesh.allow. Such traffic is not encrypted,
and whoever can send from the address is root on all machines. A guest is safer.`,
    plan: planAllow,
    async run({ operands: [network], io }) {
      if (network !== undefined)
        return print(io.out, [heardLine((await io.ask({ kind: 'allow', network })).heard)])
      const { settings, roster } = await io.ask({ kind: 'allowed' })
      return print(io.out, [...roster, ...settings.map(network => `${network} (coreos.mesh.allow)`)])
    },
  },
  {
    name: 'disallow',
    operands: 'CIDR',
    fits: one,
    flags: [],
    summary: 'revoke an allow',
    description: 'What coreos.mesh.allow names stays allowed until the user-data changes.',
    plan: planDisallow,
    run: async ({ operands, io }) =>
      print(io.out, [heardLine((await io.ask({ kind: 'disallow', network: operands[0]! })).heard)]),
  },
  {
    name: 'guest',
    operands: 'NAME',
    fits: one,
    flags: [
      {
        names: ['address'],
        type: 'string',
        placeholder: 'ADDRESS',
        usage: 'its address; by default the first free one of 10.183.0.0/24',
      },
      toggle('app', "print the file for WireGuard's apps, without the lines for Linux"),
    ],
    summary: 'let a laptop or another host in, and print its WireGuard file',
    description: `    meshctl guest laptop > orlop.conf        then, on the laptop: sudo wg-quick up ./orlop.conf

A guest can become root on all machines. Its private key is printed once, and kept nowhere. When a machine has
joined, run the command again: it prints the new file without that key.`,
    plan: planGuest,
    async run({ operands, flags, io }) {
      const { privateKey, publicKey: key } = await io.makeKeys()
      const address = flags.given('address') ? flags.text('address') : null
      const answer = await io.ask({ kind: 'guest', name: operands[0]!, address, key })
      print(
        io.out,
        guestFile(answer, { privateKey: answer.created ? privateKey : undefined, isForApp: flags.on('app') }),
      )
      return print(io.err, answer.created ? [heardLine(answer.heard)] : [])
    },
  },
  {
    name: 'close',
    operands: '',
    fits: none,
    flags: [toggle('force', 'close although that shuts somebody out')],
    summary: 'close a cluster whose machines have "guard: later"',
    description: `It refuses while a machine of etcd or fleet is not a member that is up, or while a stranger has used a guarded
port in the last 10 minutes. A closed cluster cannot be opened again.`,
    plan: planClose,
    async run({ flags, io }) {
      const { heard } = await io.ask({ kind: 'close', force: flags.on('force') })
      return print(io.out, [
        heardLine(heard),
        'the cluster is closed: take "guard: later" out of the user-data',
      ])
    },
  },
  {
    name: 'names',
    operands: '',
    fits: none,
    flags: [JSON_FLAG],
    summary: 'list the containers of all machines by their names',
    description: 'NAME.cluster.internal gives the addresses of those that are healthy.',
    async run({ flags, io }) {
      const answer = await io.ask({ kind: 'names' })
      return flags.on('json') ? printJson(io, answer.instances) : print(io.out, nameLines(answer))
    },
  },
  {
    name: 'drain',
    operands: 'CONTAINER',
    fits: one,
    flags: [],
    summary: 'take a container of this machine out of all answers',
    description: `It returns when all machines that are up have heard it, or after 10 s. The container need not run yet. It
stays drained until it exits, or until meshctl undrain CONTAINER.`,
    plan: async ({ operands }) => [`To drain: ${operands[0]}; its name no longer gives its address`],
    run: async ({ operands, io }) =>
      print(io.out, [heardLine((await io.ask({ kind: 'drain', container: operands[0]! })).heard)]),
  },
  {
    name: 'undrain',
    operands: 'CONTAINER',
    fits: one,
    flags: [],
    summary: 'put a drained container back',
    description: 'It returns when all machines that are up have heard it, or after 10 s.',
    plan: async ({ operands }) => [`To undrain: ${operands[0]}; its name gives its address again`],
    run: async ({ operands, io }) =>
      print(io.out, [heardLine((await io.ask({ kind: 'undrain', container: operands[0]! })).heard)]),
  },
  {
    name: 'docker',
    operands: '',
    fits: none,
    flags: [],
    summary: "lease this machine's block of addresses; docker.service runs it",
    description: `It writes Docker's options to /run/mesh/docker.env. The first lease needs etcd, for which it waits up to
60 s. Without a block, Docker starts outside the mesh.`,
    plan: async () => ["To lease: this machine's block of addresses, and to write /run/mesh/docker.env"],
    async run({ io }) {
      const { block, warnings } = await io.ask({ kind: 'docker' })
      print(
        io.err,
        warnings.map(line => `warning: ${line}`),
      )
      return print(io.out, [`containers get addresses of ${block}`])
    },
  },
]

/** Only the secret goes to standard output, for scripts. */
function printChange(io: Io, { secret, removed, heard }: Answers['new-secret']): undefined {
  print(
    io.err,
    removed.map(({ name, addresses }) => `removed ${name} (${addresses[0]})`),
  )
  if (secret !== null) {
    print(io.out, [secret])
    print(io.err, ['put it into the user-data of new and diskless machines'])
  }
  return print(io.err, [heardLine(heard)])
}

function print(write: (text: string) => void, lines: readonly string[]): undefined {
  write(lines.map(line => `${printable(line)}\n`).join(''))
}

function printJson(io: Io, value: unknown): undefined {
  io.out(`${JSON.stringify(value, undefined, 2)}\n`)
}
