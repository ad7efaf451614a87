import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { UserError } from '#lib/errors.ts'
import { programFile } from '../../place.ts'
import { FILES } from '../../vm/machine/arguments.ts'
import type { CliContext, Command } from '../command.ts'
import { lookUp, type NamedMachine, namedMachine, notRunning, openMachine } from './machines.ts'

export const consoleCommand: Command = {
  name: 'console',
  summary: 'attach to the serial console of a machine',
  usage: '[NAME] [--log]',
  flags: {
    log: { type: 'boolean', help: 'print all console output since the machine was created, and exit' },
  },
  operands: { min: 0, max: 1 },
  completes: 'machines',
  examples: [
    ['npm run orlop -- console', 'Ctrl-] detaches; the machine keeps running'],
    ['npm run orlop -- console --log', 'also works for a stopped machine'],
  ],
  async run(parsed, context) {
    const named = await namedMachine(parsed, context)
    const { name, folder } = named
    if (parsed.set('log')) {
      if ((await lookUp(folder)) === undefined) throw notRunning(name, false)
      await pipeline(createReadStream(join(folder, FILES.consoleLog)), process.stdout, { end: false })
      return 0
    }
    await refuseIfAttached(named, context)
    return await attachConsole(folder, name, context.signal)
  },
}

/**
 * QEMU serves one client per socket, so a second console would wait in silence. For the same reason the control
 * connection is closed before attaching: other commands need it meanwhile.
 */
async function refuseIfAttached(named: NamedMachine, context: CliContext): Promise<void> {
  await using machine = await openMachine(named, context)
  const devices = await machine.qmp.execute('query-chardev')
  const taken =
    Array.isArray(devices) &&
    devices.some(device => device.label === 'console' && !String(device.filename).startsWith('disconnected:'))
  if (taken)
    throw new UserError(`the console of ${machine.name} is in use by another session`, 'use `orlop ssh`')
}

async function attachConsole(folder: string, name: string, signal: AbortSignal): Promise<number> {
  const relay = {
    file: process.execPath,
    args: ['--disable-warning=ExperimentalWarning', programFile('console'), folder],
    env: Object.fromEntries(Object.entries(process.env).filter(([, value]) => value !== undefined)) as Record<
      string,
      string
    >,
  }
  // Loaded here only: it brings a native part that no other command needs.
  const { attach, DETACH_HINT, DETACH_KEY } = await import('../../vm/machine/host/attach.ts')
  const { Terminal } = await import('../../vm/machine/host/terminal.ts')
  if (!process.stdin.isTTY || !process.stdout.isTTY) {
    throw new UserError('console: needs a terminal', 'in a script use `orlop ssh NAME -- COMMAND`')
  }
  process.stderr.write(`Console of ${name}. ${DETACH_HINT}; Enter shows the prompt.\n`)
  const terminal = Terminal.spawn(relay)
  const status = await attach(terminal, process.stdin, process.stdout, { detachKey: DETACH_KEY, signal })
  process.stderr.write(`\nLeft the console of ${name}.\n`)
  return status ?? 0
}
