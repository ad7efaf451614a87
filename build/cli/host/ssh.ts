import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { UserError } from '#lib/errors.ts'
import { shellQuote } from '../../vm/machine/arguments.ts'
import type { ProgramCommand } from '../../vm/machine/host/programs.ts'
import { Ssh } from '../../vm/machine/host/ssh.ts'
import { splitSshWords } from '../../vm/machine/ssh-arguments.ts'
import type { Command } from '../command.ts'
import { lookUp, namedMachine, noSuchMachine, notRunning, openTools } from './machines.ts'

export const sshCommand: Command = {
  name: 'ssh',
  summary: 'open a shell or run a command on a machine over SSH',
  usage: '[NAME] [-A] [-- [SSH OPTION]... [COMMAND [ARGUMENT]...]]',
  flags: {
    'forward-agent': { type: 'boolean', short: 'A', help: 'forward your ssh-agent to the machine' },
  },
  operands: { min: 0, max: 1 },
  completes: 'machines',
  takesRest: true,
  examples: [
    ['npm run orlop -- ssh', 'opens a shell as user core on the first machine'],
    ['npm run orlop -- ssh core-02 -A', 'with your agent, so that `ssh core@core-03` works from there'],
    [
      'npm run orlop -- ssh core-01 -- -L 8080:localhost:80',
      'arguments that begin with a dash are passed to ssh',
    ],
    [
      'npm run orlop -- ssh -- docker run busybox /bin/echo hello world',
      'exits with the status of the command',
    ],
    [
      "npm run orlop -- ssh two -- 'journalctl -b | grep -i verity'",
      'a single argument is run as a shell command line',
    ],
  ],
  async run(parsed, context) {
    const { name, folder } = await namedMachine(parsed, context)
    const found = await lookUp(folder)
    const port = found?.running ? found.record.sshPort : undefined
    if (found === undefined) throw await noSuchMachine(name, `cluster ssh ${name}`)
    if (port === undefined) throw notRunning(name, true)
    const { host } = await openTools(context)
    const { options, letters, command: words } = splitSshWords(parsed.rest ?? [])
    const forwardAgent = parsed.set('forward-agent') || letters.includes('A')
    const ssh = new Ssh(folder, host.programs, { user: 'core', port, forwardAgent, options })
    const command = words.length === 0 ? undefined : remoteCommand(words)
    const terminal = context.interactive
    const program = withAgent(ssh.command(command, terminal), forwardAgent)
    if (!terminal) return await runPlain(program, folder, context.signal)
    const { attach } = await import('../../vm/machine/host/attach.ts')
    const { Terminal } = await import('../../vm/machine/host/terminal.ts')
    const env = { ...program.env, TERM: process.env.TERM ?? 'xterm' }
    return (
      (await attach(Terminal.spawn({ ...program, env }, { cwd: folder }), process.stdin, process.stdout)) ?? 0
    )
  },
}

/** Passes the caller's SSH agent to the program, which does not get it otherwise. */
function withAgent(program: ProgramCommand, forward: boolean): ProgramCommand {
  if (!forward) return program
  const socket = process.env.SSH_AUTH_SOCK
  if (socket === undefined)
    throw new UserError('ssh: -A needs a running ssh-agent', 'start one with `eval $(ssh-agent)`')
  return { ...program, env: { ...program.env, SSH_AUTH_SOCK: socket } }
}

/** One word is a line for the guest's shell; several are a command and its arguments, taken literally. */
export function remoteCommand(words: readonly string[]): string {
  return words.length === 1 ? words[0]! : words.map(shellQuote).join(' ')
}

async function runPlain(program: ProgramCommand, cwd: string, signal: AbortSignal): Promise<number> {
  const child = spawn(program.file, program.args, { cwd, env: program.env, stdio: 'inherit' })
  const stop = () => child.kill('SIGTERM')
  signal.addEventListener('abort', stop)
  const [code, killer] = await once(child, 'exit')
  return killer ? 128 + constants.signals[killer as NodeJS.Signals] : (code ?? 1)
}
