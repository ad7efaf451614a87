import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { errorCode, UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { printable } from '#lib/printable.ts'
import { prepareSnapshot, removeSnapshot } from './host/snapshot.ts'
import { findVolume } from './host/volumes.ts'
import { STATE, type Volume } from './volumes.ts'

const SIGNALS = ['SIGHUP', 'SIGINT', 'SIGTERM'] as const
const HELP = `state-snapshot: shows STATE or a data disk as it was at one instant, while the machine goes on

usage: sudo state-snapshot run [--disk FOLDER] COMMAND [ARGUMENT]...
       sudo state-snapshot clean

commands:
  run     run a command with the read-only snapshot mounted at $SNAPSHOT. The status is the command's,
          or 1 if no snapshot could be taken or it did not last
  clean   remove what a killed process has left of a snapshot

options:
  --disk FOLDER   show the file system that has this folder, and not STATE

example:
  sudo state-snapshot run sh -c 'tar -C "$SNAPSHOT/var/lib/docker" -c volumes' > volumes.tar
`

/** `runCommand` returns the status as a shell does. It passes signals on, so that we live to remove the snapshot. */
function runCommand(program: string, args: readonly string[], folder: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: 'inherit', env: { ...process.env, SNAPSHOT: folder } })
    for (const signal of SIGNALS) process.on(signal, () => child.kill(signal))
    child.once('error', error => reject(new UserError(`cannot start ${program} (${errorCode(error)})`)))
    child.once('exit', (status, signal) => resolve(status ?? 128 + constants.signals[signal!]))
  })
}

async function volumeWith(folder: string): Promise<Volume> {
  if (!(await isThere(folder))) throw new UserError(`--disk ${printable(folder)}: no such folder`)
  const found = await findVolume(folder)
  if (found.kind === 'none') throw new UserError(`no snapshot is taken: ${found.why}`)
  return found.volume
}

async function run(volume: Volume, program: string, args: readonly string[]): Promise<number> {
  // A signal before the command has started ends the run, but not before the clean-up.
  let stopped: NodeJS.Signals | undefined
  for (const signal of SIGNALS) process.on(signal, () => (stopped = signal))
  const folder = `/run/orlop/${volume.snapshot.replace('orlop-', '')}`
  const prepared = await prepareSnapshot(folder, volume)
  if (prepared.kind === 'declined') throw new UserError(`no snapshot is taken: ${prepared.why}`)
  await using snapshot = prepared.snapshot
  await snapshot.take()
  if (stopped !== undefined) return 128 + constants.signals[stopped]
  const status = await runCommand(program, args, folder)
  if (await snapshot.isValid()) return status
  throw new UserError(
    'the snapshot ran out of room, so what was read from it is invalid',
    `make room on ${volume.name}, or try again when less is written`,
  )
}

/** The program `state-snapshot`. Returns the exit status, which is 2 for wrong usage. */
export async function main(args: string[]): Promise<number> {
  const [command, ...rest] = args
  if (args.slice(0, 2).some(word => word === '--help' || word === '-h')) {
    process.stdout.write(HELP)
    return 0
  }
  const [disk, line] =
    command === 'run' && rest[0] === '--disk' ? [rest[1], rest.slice(2)] : [undefined, rest]
  const [program, ...words] = line[0] === '--' ? line.slice(1) : line
  if (!(command === 'run' && program) && !(command === 'clean' && rest.length === 0)) {
    const problem = `expected 'run COMMAND' or 'clean', not '${printable(args.join(' '))}'`
    process.stderr.write(`state-snapshot: ${problem}; see state-snapshot --help\n`)
    return 2
  }
  if (process.getuid?.() !== 0) throw new UserError('only root can make and remove snapshots', 'use sudo')
  if (program) return await run(disk === undefined ? STATE : await volumeWith(disk), program, words)
  await removeSnapshot()
  return 0
}
