import { hostname } from 'node:os'
import { FlagError, type FlagSpec, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { describeFailure } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { tellSystemd } from '#lib/host/notify.ts'
import { printable } from '#lib/printable.ts'
import { SETTINGS_FILE } from './core/settings.ts'
import { askDaemon } from './host/client.ts'
import { loadGuard } from './host/guard.ts'
import { serve } from './host/serve.ts'
import { SYSTEM_WIRES } from './host/wires.ts'
import type { World } from './host/world.ts'
import { systemTool } from './kernel/host/tool.ts'
import { runFlanneld } from './network/host/flanneld.ts'
import { connectStore } from './units/host/store.ts'

const FLAGS: readonly FlagSpec[] = [
  {
    names: ['guard'],
    type: 'bool',
    usage: 'load the firewall from the settings and the saved roster, and exit',
  },
  {
    names: ['flannel'],
    type: 'bool',
    usage: "stand in for flanneld: lease a block by flannel's configuration in etcd",
  },
  { names: ['help', 'h'], type: 'bool', usage: 'this text' },
]
const HELP = `meshd: joins this machine to the others that have its secret

usage: meshd [--guard | --flannel]

It exchanges keys on 2382/tcp, sets up WireGuard on 2382/udp, keeps strangers from the ports of etcd, fleet and
Docker, and answers for *.cluster.internal. The kernel carries all traffic, so no connection breaks when meshd stops.

It reads ${SETTINGS_FILE}, which coreos-cloudinit writes from coreos.mesh, and keeps its key and the roster in
/var/lib/mesh. To see and change who belongs, use meshctl.

flags:
${describeFlags(FLAGS).join('\n')}
`

/**
 * The daemon `meshd`; the command line `meshctl` is in `host/meshctl.ts`.
 *
 * @param args without the name of the program
 * @returns the status of the process: 1 for a failure, 2 for an invalid command line
 */
export async function main(args: string[], world: World = systemWorld()): Promise<number> {
  try {
    const { flags, rest } = parseFlags(FLAGS, args)
    if (rest.length > 0) throw new FlagError('meshd has no commands: use meshctl')
    if (flags.on('guard') && flags.on('flannel'))
      throw new FlagError('give only one of --guard and --flannel')
    if (flags.on('help')) process.stdout.write(HELP)
    else if (flags.on('guard')) await loadGuard(world)
    else if (flags.on('flannel')) await flannel(world, untilStopped())
    else await serve(world, untilStopped())
    return 0
  } catch (error) {
    const line = error instanceof FlagError ? `${error.message}; see meshd --help` : describeFailure(error)
    if (line === undefined) throw error
    world.log(`meshd: ${line}`)
    return error instanceof FlagError ? 2 : 1
  }
}

async function flannel({ root, tool, log, env }: World, signal: AbortSignal): Promise<void> {
  const ask = (signal: AbortSignal) => askDaemon(root, { kind: 'flannel' }, signal)
  const hasSecret = await isThere(root + SETTINGS_FILE)
  const ready = () => tellSystemd('READY=1', log, { env, signal })
  const connect = () => connectStore(root, tool)
  await runFlanneld({ connect, root, tool, log, env, signal, ready, askDaemon: hasSecret ? ask : undefined })
}

function untilStopped(): AbortSignal {
  const stop = new AbortController()
  for (const name of ['SIGTERM', 'SIGINT'] as const) process.once(name, () => stop.abort())
  return stop.signal
}

function systemWorld(): World {
  const log = (line: string): void => void process.stderr.write(`${printable(line)}\n`)
  return { root: '', tool: systemTool, wires: SYSTEM_WIRES, hostName: hostname(), env: process.env, log }
}

// Called as a file of its own; in the binary, its entry calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
