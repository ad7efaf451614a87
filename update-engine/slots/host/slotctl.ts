import { readFile, writeFile } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { describeFailure, UserError } from '#lib/errors.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { type Boot, parseKernelCommandLine } from '../boot.ts'
import { chooseSlot } from '../choice.ts'
import { decodeEnvironment, encodeState, readOrRepair, readState } from '../grubenv.ts'
import { markBad, markGood, prefer, type SlotName, type SlotState } from '../state.ts'
import { type Esp, readPublishedEnvironment, withEsp, withEspFolder } from './esp.ts'
import { LocalProbes } from './probes.ts'
import { checkWorking, noteWorking, type TrialOptions } from './trial.ts'
import { settleWanted } from './wanted-arguments.ts'

const HELP = `slotctl: shows and sets which of the two system slots boots

usage: slotctl status [--json]       the state of each slot, and which boots next
       slotctl mark-good             this boot is healthy: refund its tries (done by orlop-mark-good.service)
       slotctl mark-bad a|b          do not boot this slot again while there is another
       slotctl set-active a|b        boot this slot next, with all its tries
       slotctl kernel-arguments      apply /etc/orlop/kernel-arguments, whose lines are +WORD or -WORD
       slotctl note-working          record what works, before an update (done by orlop-working.service)
       slotctl check-working         on a new slot, wait until that works again (done by orlop-trial.service)

options:
  --esp FOLDER      where the EFI system partition is mounted (default: mounted for the time needed)
  --cmdline FILE    kernel command line to read (default /proc/cmdline)
  --retry           try kernel arguments again that were undone
  --stopping        with note-working: the machine shuts down, so only drop what it no longer has
  --json            print JSON
  --help            this text

A slot has up to three tries. The boot loader takes the first slot that has any and burns one before it starts it;
a boot whose health checks pass gets them back. So a slot that fails three times hands over to the other one.

examples:
  slotctl status
  sudo slotctl set-active b && sudo reboot       roll back to the system in slot b
`

interface Options {
  esp: string | undefined
  cmdline: string
  json: boolean
}

/** The program `slotctl`. Returns the exit status: 0 done, 2 wrong usage. */
export async function main(args: string[]): Promise<number> {
  const { values, positionals, tokens } = parseWords(args)
  for (const name of ['esp', 'cmdline'])
    if (tokens.filter(token => token.kind === 'option' && token.name === name).length > 1)
      throw new UserError(`--${name} is given more than once`, 'see slotctl --help')
  if (values.help || positionals.length === 0) {
    process.stdout.write(HELP)
    return values.help ? 0 : 2
  }
  const options = { esp: values.esp, cmdline: values.cmdline ?? '/proc/cmdline', json: values.json === true }
  const boot = parseKernelCommandLine(await readFile(options.cmdline, 'utf8'))
  const [verb, operand, ...more] = positionals
  if (more.length > 0) throw new UserError(`too many arguments after ${verb}`, 'see slotctl --help')
  if (verb === 'status' && operand === undefined) return await status(boot, options)
  if (verb === 'mark-good' && operand === undefined) return await markThisGood(boot, options)
  if (verb === 'kernel-arguments' && operand === undefined)
    return await kernelArguments(boot, options, values.retry === true)
  if (verb === 'note-working' && operand === undefined)
    return await note(boot, options, values.stopping === true)
  if (verb === 'check-working' && operand === undefined) return await check(boot, options)
  if (verb === 'mark-bad') return await change(operand, boot, options, markBad)
  if (verb === 'set-active') return await change(operand, boot, options, prefer)
  throw new UserError(`unknown command '${positionals.join(' ')}'`, 'see slotctl --help')
}

function parseWords(args: string[]) {
  try {
    return parseArgs({
      args,
      allowPositionals: true,
      tokens: true,
      options: {
        esp: { type: 'string' },
        cmdline: { type: 'string' },
        json: { type: 'boolean' },
        retry: { type: 'boolean' },
        stopping: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    })
  } catch (error) {
    throw new UserError(error instanceof Error ? error.message : String(error), 'see slotctl --help')
  }
}

function openEsp<T>(options: Options, access: 'ro' | 'rw', use: (esp: Esp) => Promise<T>): Promise<T> {
  return options.esp === undefined ? withEsp(access, use) : withEspFolder(options.esp, use)
}

/** Any user may read the state, but only root may mount the ESP. */
async function readEnvironment(options: Options): Promise<Uint8Array> {
  if (options.esp === undefined && process.getuid?.() !== 0) return await readPublishedEnvironment()
  return await openEsp(options, 'ro', esp => esp.readEnvironment())
}

async function status(boot: Boot, options: Options): Promise<number> {
  const state = readState(decodeEnvironment(await readEnvironment(options)))
  const next = chooseSlot(state)
  if (options.json) {
    const { a, b, order } = state
    const answer = {
      booted: boot.slot ?? null,
      lastResort: boot.lastResort,
      next: next.slot,
      order,
      slots: { a, b },
    }
    process.stdout.write(`${JSON.stringify(answer)}\n`)
    return 0
  }
  const lines = state.order.map(name => {
    const { tries, good } = state[name]
    const health = good ? 'good' : tries > 0 ? 'not proved yet' : 'empty or failed'
    const notes = [boot.slot === name ? 'booted' : '', next.slot === name ? 'boots next' : ''].filter(Boolean)
    return `slot ${name}  ${health.padEnd(16)} tries ${tries}  ${notes.join(', ')}`.trimEnd()
  })
  if (boot.lastResort) lines.push('This boot was the last resort: no slot had tries left.')
  process.stdout.write(`${lines.join('\n')}\n`)
  return 0
}

async function markThisGood(boot: Boot, options: Options): Promise<number> {
  if (boot.slot === undefined) {
    process.stdout.write('no slot to mark: this machine runs from memory\n')
  } else {
    const slot = boot.slot
    await openEsp(options, 'rw', async esp => {
      const old = await esp.readEnvironment()
      const { state, environment, problem } = readOrRepair(old, slot)
      if (problem !== undefined) process.stderr.write(`slotctl: ${problem}; rewritten\n`)
      const block = encodeState(markGood(state, slot), environment)
      if (!Buffer.from(old).equals(block)) await esp.writeEnvironment(block)
      if (options.esp === undefined) await proveArguments(esp, slot, options)
    })
    process.stdout.write(`slot ${slot} marked good\n`)
  }
  if (options.esp === undefined) await announce(boot)
  return 0
}

function trialOf(slot: SlotName): TrialOptions {
  return { root: '', slot, probes: new LocalProbes(), clock: systemClock, log: line => console.error(line) }
}

async function note({ slot }: Boot, options: Options, isStopping: boolean): Promise<number> {
  needRoot(options)
  if (slot !== undefined) await noteWorking(trialOf(slot), isStopping)
  return 0
}

/** A slot that was good once is never given up for this: the cause is then around the machine, or in its settings. */
async function check({ slot, lastResort }: Boot, options: Options): Promise<number> {
  if (slot === undefined || lastResort) return 0
  const { state } = readOrRepair(await readEnvironment(options), slot)
  if (state[slot].good) return 0
  return (await checkWorking(trialOf(slot))) === undefined ? 0 : 1
}

/** `proveArguments` keeps the kernel arguments of a good boot. The boot stays good if that fails. */
async function proveArguments(esp: Esp, slot: SlotName, options: Options): Promise<void> {
  try {
    const commandLine = await readFile(options.cmdline, 'utf8')
    const request = { root: '/', commandLine, isGood: true, isRetried: false }
    const { state, message } = await settleWanted(esp, slot, request)
    if (state !== 'active') process.stderr.write(`slotctl: ${message}\n`)
  } catch (error) {
    process.stderr.write(`slotctl: ${describeFailure(error) ?? error}\n`)
  }
}

async function kernelArguments({ slot }: Boot, options: Options, isRetried: boolean): Promise<number> {
  if (slot === undefined)
    throw new UserError('this machine runs from memory', 'set its kernel arguments on the boot server')
  needRoot(options)
  const request = {
    root: '/',
    commandLine: await readFile(options.cmdline, 'utf8'),
    isGood: false,
    isRetried,
  }
  const settled = await openEsp(options, 'rw', esp => settleWanted(esp, slot, request))
  process.stdout.write(`${options.json ? JSON.stringify(settled) : settled.message}\n`)
  return 0
}

function needRoot({ esp }: Options): void {
  if (esp === undefined && process.getuid?.() !== 0)
    throw new UserError('only root can change the boot slots', 'use sudo')
}

/** The line on the console by which people and tests know that the boot is complete. */
async function announce(boot: Boot): Promise<void> {
  const release = await readFile('/usr/lib/os-release', 'utf8')
  const version = /^VERSION_ID="?([^"\n]*)"?$/m.exec(release)?.[1] ?? 'unknown'
  const line = `\r\nORLOP: boot complete slot=${boot.slot ?? 'none'} version=${version}\r\n`
  // The slot is good by now. A failure here would restart the machine with all its tries, for ever.
  await writeFile('/dev/console', line).catch((error: Error) => {
    process.stderr.write(`slotctl: cannot write to the console: ${error.message}\n`)
  })
}

async function change(
  operand: string | undefined,
  boot: Boot,
  options: Options,
  operation: (state: SlotState, slot: SlotName) => SlotState,
): Promise<number> {
  if (operand !== 'a' && operand !== 'b')
    throw new UserError(`the slot must be a or b, not '${operand ?? ''}'`)
  needRoot(options)
  await openEsp(options, 'rw', async esp => {
    if (operation === prefer && !(await esp.holdsSystem(operand)))
      throw new UserError(`slot ${operand} holds no system to boot`)
    const environment = decodeEnvironment(await esp.readEnvironment())
    await esp.writeEnvironment(encodeState(operation(readState(environment), operand), environment))
  })
  return await status(boot, options)
}
