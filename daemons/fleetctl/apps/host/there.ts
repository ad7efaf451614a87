import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import type { OneOffBody } from '#lib/apps/shapes.ts'
import { printable } from '#lib/printable.ts'
import type { Context } from '../../command.ts'
import { remoteWords, sshLine } from '../../ssh.ts'
import { beforeEnding } from './ending.ts'

const SAID_LENGTH_MAX = 2000
const NO_STATUS = 255
const OPTIONS = [
  // The user's settings for a shell would break a stream.
  'RequestTTY=no',
  'RemoteCommand=none',
  // Without these, ssh waits for hours for a machine that has lost its power.
  'ServerAliveInterval=10',
  'ServerAliveCountMax=3',
].flatMap(option => ['-o', option])

export interface Started {
  child: ChildProcessWithoutNullStreams
  /** `said` is the last line of its errors. It resolves only after its output has been read. */
  ended: Promise<{ status: number; said: string }>
}

/**
 * `startThere` starts a command on a machine, with pipes for its input and output. A signal that ends us ends it too.
 *
 * @param options further arguments of ssh
 */
export async function startThere(
  { settings, flags, io }: Context,
  machine: OneOffBody['machine'],
  command: readonly string[],
  options: readonly string[] = [],
): Promise<Started> {
  const ssh = { ...settings.ssh, port: flags.number('ssh-port') }
  // A machine has no key by which it could log in to itself.
  const isHere = machine.id === (await io.machineId())
  if (!isHere && ssh.strictHostKeyChecking && ssh.access === undefined)
    await io.makeFolderOf(ssh.knownHostsFile)
  const child = isHere
    ? spawn(command[0]!, command.slice(1))
    : spawn(...(await sshLine(ssh, machine.ip, remoteWords(command), false, [...options, ...OPTIONS])))
  const ending = beforeEnding(() => child.kill())
  let errors = ''
  const note = (text: string): void => {
    errors = (errors + text).slice(-SAID_LENGTH_MAX)
  }
  child.stderr.setEncoding('utf8').on('data', note)
  child.on('error', error => note(error.message))
  child.stdin.on('error', () => {}) // It has ended early, and says why.
  const ended: Started['ended'] = new Promise(resolve =>
    child.once('close', code => {
      ending[Symbol.dispose]()
      const status = code ?? NO_STATUS
      resolve({ status, said: printable(errors.trim().split('\n').at(-1)!).trim() || `status ${status}` })
    }),
  )
  return { child, ended }
}
