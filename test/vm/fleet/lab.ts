import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Test } from 'tap'
import type { UnitBody, UnitStateBody } from '#lib/fleet/shapes.ts'
import type { MachineStatus } from '../../../build/cli/host/status.ts'
import { TimeoutError } from '../../../build/vm/machine/host/deadline.ts'
import type { Programs } from '../../../build/vm/machine/host/programs.ts'
import { ApiClient } from '../../../daemons/fleetctl/drivers/api.ts'
import { patientApi } from '../../../daemons/fleetctl/drivers/patience.ts'
import { connectApi } from '../../../daemons/fleetctl/host/connect.ts'
import { processIo } from '../../../daemons/fleetctl/host/process.ts'
import { patience } from '../../lib/pace.ts'
import { type FleetctlOptions, fleetctl, type Said } from './fleetctl.ts'
import { Guest } from './guest.ts'

/** `FleetTest` holds a test's name, the prefix of its unit names (which no other test's units have), and its body. */
export type FleetTest = readonly [
  name: string,
  prefix: string,
  run: (t: Test, fleet: Fleet, store: Store) => Promise<void>,
]

/** `Store` is the etcd that the fleet runs on: ours on the machines, or the original on this host. */
export interface Store {
  /** Stops all members, runs `act`, and starts them again. */
  without(act: () => Promise<void>): Promise<void>
  /** Returns the machine whose clock matters most to heartbeats. */
  timekeeper(): Promise<Member | undefined>
}

/** `Member` holds the connections to one machine of the fleet. */
export interface Member {
  guest: Guest
  api: ApiClient
  /** The machine's ID in the fleet. */
  id: string
}

/** `Patience` holds the polling options of `until`. */
export interface Patience {
  withinMs?: number
  pauseMs?: number
  /** `seen` describes the actual state for the timeout message. */
  seen?: () => string
}

/** Tests that wait for a heartbeat to expire use this TTL. A busy guest under TCG can be seconds late. */
export const TTL_SECONDS = 12
/** All other tests use this heartbeat TTL. */
export const DEFAULT_TTL_SECONDS = 30
/** This timeout exceeds the time allowed for a request that one machine forwards to another. */
const REQUEST_SECONDS = '40'
/** This timeout gives a busy guest time to send its SSH banner. */
const SSH_SECONDS = '60'
const SOON_MS = patience(120_000)
/** Each poll costs a guest under TCG tens of milliseconds, which slows the work that the test waits for. */
const LOOK_MS = 500
const CONF = '/etc/fleet/fleet.conf'

/**
 * `Fleet` lets tests run commands in real guests, and fleetctl on this host. A test sees only its own units (`only`),
 * so that tests can run concurrently.
 */
export class Fleet {
  readonly folder: string
  readonly members: readonly Member[]
  /** API requests go to this member by default. */
  readonly via: Member
  readonly #prefix: string
  readonly #options: FleetctlOptions

  private constructor(
    parts: { folder: string; members: readonly Member[]; options: FleetctlOptions },
    via: Member,
    prefix: string,
  ) {
    this.folder = parts.folder
    this.members = parts.members
    this.via = via
    this.#prefix = prefix
    this.#options = parts.options
  }

  /** Connects to machines that run. */
  static async open(machines: readonly MachineStatus[], programs: Programs): Promise<Fleet> {
    const folder = await mkdtemp(join(tmpdir(), 'fleet-'))
    const members: Member[] = []
    const env = { PATH: `${join(folder, 'bin')}:${process.env.PATH}`, HOME: folder, LANG: 'C.UTF-8' }
    for (const { name, address, folder: place, sshPort } of machines) {
      const socketPath = join(folder, `${name}.sock`)
      const guest = await Guest.open(
        { name, address: address!, folder: place, sshPort: sshPort!, socketPath },
        programs,
      )
      const id = await guest.said('cat /etc/machine-id')
      members.push({ guest, id, api: await openApi(socketPath) })
    }
    await writeSsh(folder, members, programs)
    return new Fleet({ folder, members, options: { env, ssh: join(folder, 'bin/ssh') } }, members[0]!, '')
  }

  /** `only` returns a view of the fleet with just the units whose names start with `prefix`. */
  only(prefix: string, via = this.via): Fleet {
    return new Fleet({ folder: this.folder, members: this.members, options: this.#options }, via, prefix)
  }

  async close(): Promise<void> {
    for (const { api, guest } of this.members) {
      api.close()
      await guest.close()
    }
    await rm(this.folder, { recursive: true, force: true })
  }

  /** `configure` sets the heartbeat TTL, and metadata that lets a unit select a machine. */
  async configure(ttlSeconds: number): Promise<void> {
    await this.everywhere(
      ({ name }) =>
        `mkdir -p /etc/fleet; printf 'agent_ttl=${ttlSeconds}s\\nmetadata=hostname=${name},ttl=${ttlSeconds}\\n' >${CONF}; systemctl reload fleet`,
    )
    await this.#untilMetadata(metadata => metadata.ttl === String(ttlSeconds))
  }

  /** `#untilMetadata` waits until every machine lists new metadata for all, so each uses the new configuration. */
  async #untilMetadata(isNew: (metadata: Record<string, string>) => boolean): Promise<void> {
    for (const { api, guest } of this.members)
      await this.until(`the configuration as ${guest.name} tells of it`, async () => {
        const machines = await api.machines()
        return (
          machines.length === this.members.length && machines.every(({ metadata = {} }) => isNew(metadata))
        )
      })
  }

  /** Environment of fleetctl that leads to the first machine. */
  env(via = this.via): Record<string, string> {
    return {
      ...this.#options.env,
      FLEETCTL_ENDPOINT: `unix://${via.guest.place.socketPath}`,
      FLEETCTL_REQUEST_TIMEOUT: REQUEST_SECONDS,
      FLEETCTL_SSH_TIMEOUT: SSH_SECONDS,
      FLEETCTL_STRICT_HOST_KEY_CHECKING: 'false',
    }
  }

  /** `run` runs fleetctl with these arguments. */
  async run(words: readonly string[], via?: Member): Promise<Said> {
    return await fleetctl(words, { ...this.#options, env: this.env(via) })
  }

  /** `said` works like `run` and returns stdout. The command must succeed and print no "Error". */
  async said(...words: string[]): Promise<string> {
    const { out, err, status } = await this.run(words)
    if (status !== 0 || /Error/.test(err))
      throw new Error(`fleetctl ${words.join(' ')} ended with status ${status}:\n${out}${err}`)
    return out
  }

  /** Writes a unit file; gives its path. */
  async write(name: string, text: string): Promise<string> {
    const path = join(this.folder, name)
    await writeFile(path, text)
    return path
  }

  /** Writes several unit files; gives their paths. */
  async writeAll(units: Readonly<Record<string, string>>): Promise<string[]> {
    return await Promise.all(Object.entries(units).map(([name, text]) => this.write(name, text)))
  }

  async units(via = this.via): Promise<UnitBody[]> {
    return (await via.api.units()).filter(({ name }) => name.startsWith(this.#prefix))
  }

  async states(via = this.via): Promise<UnitStateBody[]> {
    return (await via.api.states()).filter(({ name }) => name.startsWith(this.#prefix))
  }

  /** `listed` returns the rows of a fleetctl listing whose first column has this test's prefix. */
  async listed(...words: string[]): Promise<string[]> {
    const lines = (await this.said(...words, '--no-legend')).split('\n')
    return lines.filter(line => line !== '' && line.startsWith(this.#prefix))
  }

  /** States of units that systemd calls active and running. */
  async running(via = this.via): Promise<UnitStateBody[]> {
    return (await this.states(via)).filter(
      ({ systemdActiveState, systemdSubState }) =>
        systemdActiveState === 'active' && systemdSubState === 'running',
    )
  }

  /** `untilRunning` waits for `count` running units, and maps each to its machine ID (any one, for a global unit). */
  async untilRunning(count: number, via?: Member): Promise<Map<string, string>> {
    let states: UnitStateBody[] = []
    await this.until(
      `${count} running units`,
      async () => {
        states = await this.running(via)
        return states.length === count
      },
      { seen: () => states.map(({ name, machineID }) => `${name} on ${machineID}`).join(', ') },
    )
    return new Map(states.map(({ name, machineID }) => [name, machineID!]))
  }

  /** `unit` returns a unit, or throws if it does not exist. */
  async unit(name: string, via = this.via): Promise<UnitBody> {
    const unit = await via.api.unit(name)
    if (unit === undefined) throw new Error(`${name} is not there`)
    return unit
  }

  /** The member with a machine ID. */
  member(id: string | undefined): Member {
    const found = this.members.find(member => member.id === id)
    if (found === undefined) throw new Error(`no member of the fleet has the ID ${id}`)
    return found
  }

  /** `other` returns a member other than the given one. */
  other(than: Member): Member {
    return this.members.find(member => member !== than)!
  }

  async untilMachines(count: number, via = this.via): Promise<void> {
    await this.until(`${count} machines`, async () => (await via.api.machines()).length === count)
  }

  /** The same command on all machines at once. */
  async everywhere(command: (guest: Guest) => string): Promise<string[]> {
    return await Promise.all(this.members.map(({ guest }) => guest.said(command(guest))))
  }

  /** `without` stops fleet cleanly on one machine, runs `act`, and starts fleet again. */
  async without(member: Member, act: (other: Member) => Promise<void>): Promise<void> {
    await member.guest.said('systemctl stop fleet')
    try {
      await act(this.other(member))
    } finally {
      await member.guest.said('systemctl start fleet')
      await this.untilMachines(this.members.length, this.other(member))
      await this.untilAnswers(member)
    }
  }

  /** `untilAnswers` waits until a machine's API serves the cluster's data. */
  async untilAnswers(member: Member): Promise<void> {
    await this.until(`the API of ${member.guest.name}`, async () => (await member.api.machines()).length > 0)
  }

  /** `until` polls until the condition holds. An error counts as "not yet". */
  async until(what: string, holds: () => Promise<boolean>, patience: Patience = {}): Promise<void> {
    const { withinMs = SOON_MS, pauseMs = LOOK_MS, seen = () => '' } = patience
    const endMs = performance.now() + withinMs
    let trouble = ''
    for (;;) {
      try {
        if (await holds()) return
        trouble = ''
      } catch (error) {
        trouble = error instanceof Error ? error.message : String(error)
      }
      if (performance.now() > endMs)
        throw new TimeoutError(`${what}: not within ${withinMs / 1000} s ${trouble} ${seen()}`)
      await setTimeout(pauseMs)
    }
  }

  /** `clean` destroys the units. Machines may still be unloading them when it returns. */
  async clean(): Promise<void> {
    // A daemon that has just reloaded its configuration answers only after it has reached the store.
    await this.until('units that are destroyed', async () => {
      for (const { name } of await this.units()) await this.via.api.destroy(name)
      return true
    })
  }

  /** Destroys units, and waits until no machine has one. */
  async untilClean(): Promise<void> {
    await this.clean()
    await this.until('a fleet without units', async () => (await this.states()).length === 0)
  }
}

async function openApi(socketPath: string): Promise<ApiClient> {
  const options = connectOptions(socketPath)
  return new ApiClient(
    patientApi(await connectApi(options), { io: processIo(), timeoutMs: options.timeoutMs }),
  )
}

function connectOptions(socketPath: string): Parameters<typeof connectApi>[0] {
  const none = { caFile: '', certFile: '', keyFile: '', skipVerify: false, tunnel: '' }
  return {
    ...none,
    endpoints: [`unix://${socketPath}`],
    timeoutMs: Number(REQUEST_SECONDS) * 1000,
    ssh: {} as never,
  }
}

/**
 * `writeSsh` writes `ssh` wrappers that let fleetctl reach machines by their cluster addresses, to which this host has
 * no route. The `tunnel` wrapper reaches only the first machine directly, and the others through it.
 */
async function writeSsh(folder: string, members: readonly Member[], programs: Programs): Promise<void> {
  const all = ['Host *', 'IdentitiesOnly yes', 'IdentityAgent none', 'UpdateHostKeys no', 'CheckHostIP no']
  const common = [...all, 'GlobalKnownHostsFile /dev/null']
  for (const [bin, isDirect] of [
    ['bin', () => true],
    ['tunnel', (at: number) => at === 0],
  ] as const) {
    const hosts = members.flatMap(({ guest: { place } }, at) => [
      `Host ${place.address}`,
      `IdentityFile ${join(place.folder, 'id_ed25519')}`,
      ...(isDirect(at)
        ? ['HostName 127.0.0.1', `Port ${place.sshPort}`, `HostKeyAlias ${place.address}`]
        : []),
    ])
    await mkdir(join(folder, bin))
    const config = join(folder, bin, 'config')
    await writeFile(config, `${[...hosts, ...common].join('\n')}\n`)
    const { file, args, env } = programs.command('ssh', ['-F', config])
    const variables = Object.entries(env).flatMap(([name, value]) =>
      ['PATH', 'HOME'].includes(name) ? [] : [`${name}='${value}'`],
    )
    const words = [...variables, 'exec', file, ...args.map(word => `'${word}'`), '"$@"']
    await writeFile(join(folder, bin, 'ssh'), `#!/bin/sh\n${words.join(' ')}\n`)
    await chmod(join(folder, bin, 'ssh'), 0o755)
  }
}
