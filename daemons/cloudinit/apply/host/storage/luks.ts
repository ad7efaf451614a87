import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { volumeNames } from '../../../plan/devices.ts'
import { escapePath } from '../../../plan/places.ts'
import type { LuksStep } from '../../../plan/plan.ts'
import { formatWords, keyPath, needsFormat, openWords, whyKeyIsLost, withVolume } from '../../storage/luks.ts'
import { describeHeld } from '../../wipes.ts'
import { lstatIfThere } from '../files.ts'
import { probe } from '../filesystems.ts'
import { complaint, locate, readText, STATE_LOST, type Target } from '../machine.ts'
import { needDataDevice } from '../system-disk.ts'
import { type Decision, type Device, type Devices, needIdle } from './devices.ts'
import { dropKey, newKey, storedKey, storeKey, withKeyFile } from './luks-keys.ts'
import type { Marks } from './marks.ts'
import { must, needTool } from './tools.ts'

const CRYPTTAB = '/etc/crypttab'
const STATE = '/run/orlop/dev/state'
const TPM = '/dev/tpmrm0'
const HEADER_BYTES = 16 * 1024 ** 2

/** `examineLuks` decides whether a volume is made or kept, and changes nothing. @throws UserError */
export async function examineLuks(step: LuksStep, devices: Devices, marks: Marks): Promise<Decision> {
  const { target } = devices
  await needTool('cryptsetup', target)
  const device = await devices.find(step.device)
  devices.claim(step.device, device, step.origin)
  await needDataDevice(step.device, device.node, target)
  const { held } = device
  const volume = new Volume(step, device, devices)
  const spared = step.wipe ? marks.whySpared('volume', [step.device, held?.uuid]) : 'wipeVolume is not set'
  const record = async () => {
    const { uuid = '' } = await probe(device.node, target)
    if (step.wipe) await marks.add('volume', [step.device, uuid])
    const old = (await readText(locate(target, CRYPTTAB))) ?? ''
    const text = withVolume(old, step, uuid)
    if (text !== old) await replaceFile(locate(target, CRYPTTAB), text, { mode: 0o600 })
  }
  const isNew = held === undefined ? spared === undefined : needsFormat(step, held, spared)
  return { ...(isNew ? await volume.examineNew() : await volume.examineOld()), record }
}

class Volume {
  readonly #step: LuksStep
  readonly #device: Device
  readonly #devices: Devices
  readonly #target: Target
  readonly #names: [string, string]
  /** The key of the configuration. A dry run fetches none. */
  readonly #given: Uint8Array | undefined

  constructor(step: LuksStep, device: Device, devices: Devices) {
    this.#step = step
    this.#device = device
    this.#devices = devices
    this.#target = devices.target
    this.#names = volumeNames(step)
    this.#given = step.key?.kind === 'inline' ? step.key.bytes : undefined
  }

  async examineNew(): Promise<Decision> {
    const step = this.#step
    const { held, bytes, block, node } = this.#device
    needIdle(step.device, block)
    if (step.tpm && !(await this.#has(TPM)))
      throw new UserError('this machine has no TPM 2.0', 'enable it in the firmware, or use a key file')
    const place = (await this.#has(STATE)) ? 'disk' : 'memory'
    const why = whyKeyIsLost(step, (await this.#has(STATE_LOST)) ? 'lost' : place)
    if (why !== undefined) throw new UserError(`${step.device} is not encrypted: ${why}`)
    if (bytes !== undefined && bytes <= HEADER_BYTES)
      throw new UserError(`${step.device} is too small: the header of LUKS takes 16 MiB`)
    if (!this.#devices.givenUp.has(node)) await this.#needName()
    this.#devices.promise(this.#names, {
      node: this.#names[0],
      held: {},
      ...(bytes && { bytes: bytes - HEADER_BYTES }),
    })
    const lost = held === undefined ? 'all data' : held.type && `the ${describeHeld(held)}`
    return { effect: lost ? `DESTROYS ${lost} on it` : 'the device is blank', write: () => this.#format() }
  }

  async examineOld(): Promise<Decision> {
    const step = this.#step
    const { block, node } = this.#device
    if (!(await this.#isOpen())) this.#devices.promise(this.#names, { node: this.#names[0] })
    if (block === undefined || step.key?.kind === 'remote') return { effect: 'kept, if its key opens it' }
    await this.#needName()
    const other = block.children?.find(({ name }) => name !== this.#names[0])
    if (other !== undefined)
      throw new UserError(`${step.device} is open as ${other.name}`, 'keep that name, or close it first')
    const stored = await storedKey(step, this.#target)
    const offered = this.#given ?? stored
    const key = offered !== undefined && (await this.#opens(offered)) ? offered : undefined
    const byTpm = step.tpm && (await this.#opens('tpm'))
    if (!byTpm && key === undefined) throw this.#locked(offered !== undefined)
    const open = async () => {
      if (!step.tpm) await storeKey(step, key!, this.#target)
      await this.#open(byTpm ? undefined : key)
    }
    // A stored key that still opens a volume of the TPM is left from a power cut, or from before the entry had `tpm2`.
    const isEnrolled = !step.tpm || key === undefined || (byTpm && !stored?.equals(key))
    if (isEnrolled) return { effect: 'kept', open }
    return { effect: 'kept; enrols the TPM', open, write: () => this.#enrol(key, node) }
  }

  async #format(): Promise<void> {
    const step = this.#step
    const { node, block, held } = this.#device
    const key = this.#given ?? newKey()
    // The key is on disk before anything depends on it.
    if (!step.tpm || this.#given === undefined) await storeKey(step, key, this.#target)
    if (held?.type !== undefined) await this.#devices.erase(block!)
    await withKeyFile(key, this.#target, file =>
      must(this.#target, `${step.device} cannot be encrypted`, 'cryptsetup', formatWords(step, file, node)),
    )
    await this.#open(key)
    if (step.tpm) await this.#enrol(key, node)
  }

  /** `#enrol` binds the volume to the TPM. A key of the configuration stays valid, as the way in without that TPM. */
  async #enrol(key: Uint8Array, node: string): Promise<void> {
    const target = this.#target
    const failure = `the TPM cannot be enrolled for ${this.#step.device}`
    await withKeyFile(key, target, async file => {
      // systemd takes the token of another TPM for its own, and would enrol nothing.
      await must(target, failure, 'systemd-cryptenroll', ['--wipe-slot=tpm2', node])
      await must(target, failure, 'systemd-cryptenroll', [
        `--unlock-key-file=${file}`,
        '--tpm2-device=auto',
        '--tpm2-pcrs=',
        node,
      ])
      if (!(await this.#opens('tpm'))) throw new UserError(`${failure}: it does not give the key back`)
      if (this.#given === undefined)
        await must(target, failure, 'cryptsetup', ['luksRemoveKey', '--batch-mode', '--key-file', file, node])
    })
    if ((await storedKey(this.#step, target))?.equals(key)) await dropKey(this.#step, target)
  }

  /** `#open` opens the volume by a key, or else by the TPM. */
  async #open(key: Uint8Array | undefined): Promise<void> {
    const { name, device, discard, openOptions } = this.#step
    // At a later boot systemd is opening it at this moment.
    const unit = `systemd-cryptsetup@${escapePath(name)}.service`
    const { uuid } = await probe(this.#device.node, this.#target)
    const line = [name, `UUID=${uuid}`, ...openWords(this.#step)].join(' ')
    if (!(await this.#isOpen()) && (await readText(locate(this.#target, CRYPTTAB)))?.includes(line))
      await this.#target.run('systemctl', ['start', unit])
    if (!(await this.#isOpen())) {
      const kept = openOptions.length > 0 ? ['--persistent', ...openOptions] : []
      const ran = await this.#cryptsetup(
        key ?? 'tpm',
        [...(discard ? ['--allow-discards'] : []), ...kept],
        name,
      )
      if (!(await this.#isOpen())) throw new UserError(`${device} cannot be opened: ${complaint(ran)}`)
    }
    await this.#devices.settle()
    this.#devices.forget(this.#names)
  }

  async #opens(key: Uint8Array | 'tpm'): Promise<boolean> {
    return (await this.#cryptsetup(key, ['--test-passphrase'])).status === 0
  }

  #cryptsetup(key: Uint8Array | 'tpm', options: string[], ...name: string[]) {
    const run = (how: string[]) =>
      this.#target.run('cryptsetup', ['open', ...how, ...options, this.#device.node, ...name])
    if (key === 'tpm') return run(['--token-only', '--token-type', 'systemd-tpm2'])
    // Else a token would open the volume whatever the key is.
    return withKeyFile(key, this.#target, file => run(['--disable-external-tokens', '--key-file', file]))
  }

  async #isOpen(): Promise<boolean> {
    const { block, node } = this.#device
    return (
      block !== undefined &&
      ((await this.#devices.block(node)).children ?? []).some(({ name }) => name === this.#names[0])
    )
  }

  async #needName(): Promise<void> {
    if ((await this.#has(this.#names[0])) && !(await this.#isOpen()))
      throw new UserError(`${this.#names[0]} is open on another device`, 'choose another name')
  }

  async #has(path: string): Promise<boolean> {
    return (await lstatIfThere(locate(this.#target, path))) !== undefined
  }

  #locked(hasKey: boolean): UserError {
    const step = this.#step
    const own = step.key === undefined ? keyPath(step) : 'the key of the configuration'
    const why = step.tpm
      ? `the TPM${hasKey ? ` or ${own}` : ''} does not open it`
      : hasKey
        ? `${own} does not open it`
        : `${own} is missing`
    return new UserError(`${step.device} stays locked: ${why}`, 'give its key or recovery key as keyFile')
  }
}
