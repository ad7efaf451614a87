import { realpath } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { partitionNode } from '../../../plan/devices.ts'
import type { Origin } from '../../../plan/plan.ts'
import type { Held } from '../../wipes.ts'
import { probe } from '../filesystems.ts'
import { locate, type Target } from '../machine.ts'
import { DEVICE_SECONDS } from '../mounting.ts'
import { must } from './tools.ts'

/** `Block` is a device as lsblk prints it, with those that lie on it. */
export interface Block {
  kname: string
  name: string
  type: string
  size: number
  /** In sectors of 512 bytes. */
  start: number | null
  'log-sec': number
  ro: boolean
  serial: string | null
  ptuuid: string | null
  mountpoints: (string | null)[]
  children?: Block[]
}

export interface Device {
  node: string
  /** Absent while the plan is checked, if an earlier step is still to make or open the device. */
  block?: Block
  /** Absent if it cannot be seen before then. */
  held?: Held | undefined
  bytes?: number
}

/** `Decision` says what a step does on this machine. */
export interface Decision {
  effect: string
  /** `write` changes a disk. It runs only after the whole plan has passed the check. */
  write?: (() => Promise<void>) | undefined
  /** `open` makes existing data available, also when another step was refused. */
  open?: (() => Promise<void>) | undefined
  /** `record` notes that the step's wipes have acted. Nothing uses the device before. */
  record?: () => Promise<void>
}

/** `Missing` reports a device that is not there, which may follow from an earlier failure. */
export class Missing extends UserError {}

const COLUMNS = 'NAME,KNAME,TYPE,SIZE,START,LOG-SEC,RO,SERIAL,PTUUID,MOUNTPOINTS'
const SETTLE_SECONDS = 60

/** `Devices` finds devices by name. During the check it also knows those that the steps so far would make. */
export class Devices {
  readonly target: Target
  /** The nodes of partitions that this run wipes. */
  readonly givenUp = new Set<string>()
  /** A dry run waits for nothing, and neither do the steps after a failed one. */
  isPatient: boolean
  readonly #promised: Map<string, Device | 'deleted' | 'ambiguous'> | undefined
  readonly #users = new Map<string, Origin>()

  constructor(target: Target, { isCheck, isPatient }: { isCheck: boolean; isPatient: boolean }) {
    this.target = target
    this.isPatient = isPatient
    this.#promised = isCheck ? new Map() : undefined
  }

  promise(names: readonly string[], device: Device | 'deleted'): void {
    for (const name of new Set(names)) {
      const other = this.#promised?.get(name) ?? 'deleted'
      this.#promised?.set(name, other === 'deleted' ? device : 'ambiguous')
    }
  }

  /** `forget` takes back the promise of a device that exists now. */
  forget(names: readonly string[]): void {
    for (const name of names) this.#promised?.delete(name)
  }

  /** @throws Missing */
  async find(name: string): Promise<Device> {
    const [, disk, number] = /^(\/dev\/disk\/.+)-part(\d+)$/.exec(name) ?? []
    const parent = disk === undefined ? undefined : await this.#resolve(disk)
    const there = await this.#resolve(name)
    const alias = parent === undefined ? there : partitionNode(parent, Number(number))
    const promised = this.#promised?.get(name) ?? this.#promised?.get(alias ?? '')
    if (promised === 'deleted') throw new UserError(`${name} is deleted by this configuration`)
    const isLabel = name.startsWith('/dev/disk/by-part')
    const hasRival =
      isLabel && typeof promised === 'object' && there !== undefined && !this.#promised?.has(there)
    if (promised === 'ambiguous' || (hasRival && there !== promised.node))
      throw new UserError(`${name} would be the name of two devices`, 'give each a name of its own')
    if (promised !== undefined) return promised
    const node = there ?? (this.isPatient ? (await this.target.devices?.([name]))?.get(name) : undefined)
    if (node === undefined) {
      const what = this.isPatient ? `did not appear within ${DEVICE_SECONDS} seconds` : 'does not exist'
      throw new Missing(`${name} ${what}`, 'attach it, or correct its name')
    }
    const block = await this.block(node)
    return { node, block, held: await probe(node, this.target), bytes: block.size }
  }

  /** `claim` refuses a device that another entry fills under another name. */
  claim(name: string, { node }: Device, origin: Origin): void {
    const other = this.#users.get(node)
    if (other !== undefined) throw new UserError(`${name} is ${node}, which ${other.path} already uses`)
    this.#users.set(node, origin)
  }

  async block(node: string): Promise<Block> {
    const words = ['--json', '--bytes', '--paths', '--output', COLUMNS, node]
    const { stdout } = await must(this.target, `${node} cannot be read`, 'lsblk', words)
    return (JSON.parse(stdout) as { blockdevices: Block[] }).blockdevices[0]!
  }

  /** `erase` stops the arrays and volumes on a device, which udev may have started, and removes all signatures. */
  async erase(block: Block): Promise<void> {
    await this.release(block)
    for (const { kname } of [...(block.children ?? []).filter(({ type }) => type === 'part'), block])
      await must(this.target, `${kname} cannot be wiped`, 'wipefs', ['--all', '--force', kname])
  }

  /** `release` stops the arrays and closes the volumes on a device. */
  async release({ kname }: Block): Promise<void> {
    for (const child of (await this.block(kname)).children ?? []) {
      await this.release(child)
      if (child.type === 'part') continue
      await this.settle()
      if (child.type === 'crypt')
        await must(this.target, `${kname} is in use`, 'cryptsetup', ['close', child.name])
      else await must(this.target, `${kname} is in use`, 'mdadm', ['--stop', child.kname])
    }
  }

  async settle(): Promise<void> {
    await this.target.run('udevadm', ['settle', `--timeout=${SETTLE_SECONDS}`])
  }

  #resolve(name: string): Promise<string | undefined> {
    return realpath(locate(this.target, name)).catch(() => undefined)
  }
}

/** `needIdle` refuses a device that is read-only, or of which any part is mounted. */
export function needIdle(name: string, block: Block | undefined): void {
  if (block === undefined) return
  const place = block.mountpoints.find(one => one !== null)
  if (place !== undefined)
    throw new UserError(`${name} is in use at ${place}`, 'check the name of the device, or unmount it')
  if (block.ro && !/^(raid|md)/.test(block.type)) throw new UserError(`${name} is read-only`)
  for (const child of block.children ?? []) needIdle(name, child)
}
