import { UserError } from '#lib/errors.ts'
import type { LuksStep } from '../../plan/plan.ts'
import { describeHeld, type Held } from '../wipes.ts'

export const LUKS = 'crypto_LUKS'

/** `keyPath` says where the key of a volume lies. One for the TPM lies there only until the TPM is enrolled. */
export function keyPath({ name }: Pick<LuksStep, 'name'>): string {
  return `/etc/luks/${name}`
}

/**
 * `needsFormat` decides whether a device gets a new volume.
 *
 * @param spared says why a wipe does not act
 * @throws UserError when it holds something else, which is kept
 */
export function needsFormat(step: LuksStep, held: Held, spared: string | undefined): boolean {
  if (held.type === undefined || spared === undefined) return true
  const { label = held.label, uuid = held.uuid } = step
  if (held.type === LUKS && label === held.label && uuid === held.uuid) return false
  throw new UserError(
    `${step.device} holds ${describeHeld(held)}, and ${spared}`,
    'check the entry, or erase the device with wipefs --all',
  )
}

/** `isFormatted` is the former name of `needsFormat`. */
export function isFormatted(step: LuksStep, held: Held, spared: string | undefined): boolean {
  return needsFormat(step, held, spared)
}

/** `whyKeyIsLost` says why the next boot could not open a new volume; else undefined. */
export function whyKeyIsLost(step: LuksStep, state: 'disk' | 'memory' | 'lost'): string | undefined {
  if (step.tpm || step.key !== undefined || state === 'disk') return undefined
  if (state === 'lost') return 'STATE is lost, so its key could not be kept'
  // Such a machine wipes the volume at every boot, as scratch space.
  if (step.wipe) return undefined
  return 'this machine runs from memory, so its key could not be kept; set keyFile or clevis.tpm2'
}

/** `formatWords` returns the arguments of cryptsetup. Argon2 adds nothing to a random key, and may take 1 GiB. */
export function formatWords(step: LuksStep, keyFile: string, node: string): string[] {
  const { key, label, uuid, options } = step
  const isCheap = key === undefined && !options.some(option => /^(--pbkdf|--iter-time|-i)/.test(option))
  return [
    ...['luksFormat', '--batch-mode', '--type', 'luks2', '--key-file', keyFile],
    ...(isCheap ? ['--pbkdf', 'pbkdf2', '--pbkdf-force-iterations', '1000'] : []),
    ...(label === undefined ? [] : ['--label', label]),
    ...(uuid === undefined ? [] : ['--uuid', uuid]),
    ...options,
    node,
  ]
}

/** `openWords` returns the key and the options of crypttab(5). The boot neither asks for a key nor fails without one. */
export function openWords(step: LuksStep): [key: string, options: string] {
  const options = [
    'luks',
    ...(step.tpm ? ['tpm2-device=auto'] : []),
    'headless',
    'nofail',
    ...(step.discard ? ['discard'] : []),
  ]
  return [step.tpm ? '-' : keyPath(step), options.join(',')]
}

/** `withVolume` returns a crypttab whose only line for this name and this UUID is that of the step. */
export function withVolume(crypttab: string, step: LuksStep, uuid: string): string {
  const own = [step.name, `UUID=${uuid}`, ...openWords(step)].join(' ')
  const lines = crypttab === '' ? [] : crypttab.replace(/\n$/, '').split('\n')
  if (lines.includes(own)) return crypttab
  const others = lines.filter(line => {
    const [name, device] = line.trim().split(/\s+/)
    return name !== step.name && device !== `UUID=${uuid}`
  })
  return `${[...others, own].join('\n')}\n`
}
