import { spawn } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { programFile } from '../../place.ts'
import { shellQuote } from '../../vm/machine/arguments.ts'
import type { Programs } from '../../vm/machine/host/programs.ts'
import { Ssh } from '../../vm/machine/host/ssh.ts'
import type { Command } from '../command.ts'
import { clusterNames, machineCalled, openTools } from './machines.ts'
import { machineStatus } from './status.ts'

interface Reachable {
  address: string
  folder: string
  port: number
}

export const fleetctlCommand: Command = {
  name: 'fleetctl',
  summary: 'run fleetctl on this host, against the machines of the cluster',
  usage: 'COMMAND [ARGUMENT]...',
  flags: {},
  operands: { min: 0, max: 0 },
  takesRest: true,
  isVerbatim: true,
  examples: [
    [
      'npm run orlop -- fleetctl deploy compose.yaml',
      'runs your application; this host needs Docker Compose',
    ],
    ['npm run orlop -- fleetctl apps', 'lists the applications'],
    ['npm run orlop -- fleetctl help', "lists all of fleetctl's commands"],
  ],
  async run(parsed, context) {
    const machines = await reachable()
    const words = parsed.rest ?? []
    const needsCluster =
      words.length > 0 && !words.some(word => ['help', '--help', '-h', '--print', 'version'].includes(word))
    if (machines.length === 0 && needsCluster)
      throw new UserError('no machine of a cluster runs', 'start them with `npm start`')
    const bin = await mkdtemp(join(tmpdir(), 'orlop-ssh-'))
    try {
      if (machines.length > 0) {
        const { host } = await openTools(context)
        await writeFile(join(bin, 'ssh'), sshScript(machines, host.programs), { mode: 0o700 })
      }
      // The user's settings for another cluster must not apply here.
      const own = Object.entries(process.env).filter(([name]) => !name.startsWith('FLEETCTL_'))
      const env = {
        ...Object.fromEntries(own),
        PATH: `${bin}:${process.env.PATH}`,
        FLEETCTL_TUNNEL: machines[0]?.address ?? '',
        FLEETCTL_KNOWN_HOSTS_FILE: join(bin, 'unused'),
      }
      // npm runs scripts in the checkout, and says where the user stood.
      const cwd = process.env.npm_lifecycle_event === 'orlop' ? process.env.INIT_CWD : undefined
      const child = spawn(process.execPath, [programFile('fleetctl'), ...words], {
        cwd,
        env,
        stdio: 'inherit',
      })
      context.signal.addEventListener('abort', () => child.kill('SIGINT'))
      return await new Promise<number>((resolve, reject) => {
        child.on('error', reject)
        child.on('exit', (code, signal) => resolve(signal ? 128 + constants.signals[signal] : (code ?? 1)))
      })
    } finally {
      await rm(bin, { recursive: true, force: true })
    }
  },
}

async function reachable(): Promise<Reachable[]> {
  const machines: Reachable[] = []
  for (const name of await clusterNames()) {
    const { state, folder = '', sshPort: port, address } = (await machineStatus(machineCalled(name))) ?? {}
    if (state === 'up' && port !== undefined && address !== undefined)
      machines.push({ address, folder, port })
  }
  return machines
}

/** `sshScript` stands in for ssh. It reaches each machine by its forwarded port, with its own key and host key. */
function sshScript(machines: readonly Reachable[], programs: Programs): string {
  const cases = machines.map(({ address, folder, port }) => {
    const options = ['-o', 'HostName=127.0.0.1', '-o', 'ProxyCommand=none']
    const { file, args, env } = new Ssh(folder, programs, { user: 'core', port, options }).command(
      undefined,
      false,
    )
    const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`)
    // fleetctl gives the last two itself: whether there is a terminal, and the destination.
    const command = ['env', ...variables, file, ...args.slice(0, -2)].map(shellQuote).join(' ')
    return `  core@${address}) cd ${shellQuote(folder)} && exec ${command} "$@" ;;`
  })
  const unknown = 'echo "ssh: that machine is not one of this cluster, or does not run" >&2; exit 255'
  return `#!/bin/sh\nfor word; do case $word in\n${cases.join('\n')}\nesac; done\n${unknown}\n`
}
