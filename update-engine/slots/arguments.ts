// A machine's own kernel arguments are lines at the end of slot.cfg. New ones get the slot's first two tries, and the
// last try has those of the last good boot. So GRUB undoes a bad argument, even on a machine with one filled slot.

import { UserError } from '#lib/errors.ts'
import { applyArguments, type KernelArguments, parseArguments, signedWords } from '#lib/kernel-arguments.ts'
import { type SlotConfig, slotWords } from './slotcfg.ts'

export interface OwnArguments {
  /** The machine has booted well with these. */
  proven: KernelArguments
  /** `boot` identifies the boot in which the trial was set up, which says nothing about it. */
  trial?: KernelArguments & { boot: string }
  /** These kept the machine from booting, and are not tried again while they are the ones asked for. */
  failed?: KernelArguments
}

export interface ThisBoot {
  id: string
  words: readonly string[]
  isGood: boolean
}

export const NO_ARGUMENTS: KernelArguments = { add: [], remove: [] }
/** `ON_TRIAL` is on the command line of a boot with arguments that are not proven yet. */
export const ON_TRIAL = 'orlop.trial=1'

/** `isSame` compares the words and their order. */
export function isSame(a: KernelArguments, b: KernelArguments | undefined): boolean {
  return b !== undefined && signedWords(a).join(' ') === signedWords(b).join(' ')
}

/** `judgeTrial` ends the trial of the running slot if this boot tells its outcome. */
export function judgeTrial(own: OwnArguments, boot: ThisBoot): OwnArguments {
  if (own.trial === undefined || own.trial.boot === boot.id) return own
  const { add, remove } = own.trial
  if (!boot.words.includes(ON_TRIAL)) return { proven: own.proven, failed: { add, remove } }
  return boot.isGood ? { proven: { add, remove } } : own
}

/** `withWanted` begins a trial of the wanted arguments, unless they are proven, on trial, or have failed. */
export function withWanted(own: OwnArguments, wanted: KernelArguments, bootId: string): OwnArguments {
  const { proven } = own
  if (isSame(wanted, proven)) return { proven }
  if (isSame(wanted, own.failed)) return { proven, failed: wanted }
  const trial = own.trial !== undefined && isSame(wanted, own.trial) ? own.trial : { ...wanted, boot: bootId }
  return { proven, trial }
}

/** `encodeOwnArguments` returns the lines that follow the release's two. GRUB ignores the comments, which are the record. */
export function encodeOwnArguments(config: SlotConfig, { proven, trial, failed }: OwnArguments): string {
  const note = (name: string, change: KernelArguments) => ['#', name, ...signedWords(change)].join(' ')
  const words = (change: KernelArguments) =>
    slotWords({ ...config, words: applyArguments(config.words, change) }).join(' ')
  const lines: string[] = []
  if (!isSame(proven, NO_ARGUMENTS)) lines.push(note('proven', proven), `slotargs="${words(proven)}"`)
  if (failed !== undefined) lines.push(note('failed', failed))
  if (trial !== undefined)
    lines.push(
      `if [ "$left" != "0" ]; then slotargs="${words(trial)} ${ON_TRIAL}"; fi`,
      note(`trial=${trial.boot}`, trial),
    )
  return lines.map(line => `${line}\n`).join('')
}

/** `decodeOwnArguments` reads the record from a slot.cfg. It ignores a line that a power cut has torn. */
export function decodeOwnArguments(text: string): OwnArguments {
  const own: OwnArguments = { proven: NO_ARGUMENTS }
  for (const [, name, boot = '', words] of text.matchAll(/^# (proven|failed|trial=([\w-]+))( .*|)\n/gm)) {
    try {
      const change = parseArguments(words!.split(' '), 'slot.cfg')
      if (name === 'proven' || name === 'failed') own[name] = change
      else own.trial = { ...change, boot }
    } catch (error) {
      if (!(error instanceof UserError)) throw error
    }
  }
  return own
}
