// The virtual machines of this user's cluster, and the way to each.

import { silent } from '#lib/progress.ts'
import { root } from '../../place.ts'
import { Ssh } from '../../vm/machine/host/ssh.ts'
import type { CliContext } from '../command.ts'
import type { Entry } from './access.ts'
import { type Found, someOf } from './entries.ts'
import { clusterNames, machineCalled, openTools } from './machines.ts'
import { machineStatus } from './status.ts'

/** `localEntries` returns the machines that are up, or undefined without one. Each has its own key and host key. */
export async function localEntries(): Promise<Found | undefined> {
  const entries: Entry[] = []
  const context = { root, progress: silent, signal: new AbortController().signal } as CliContext
  let tools: ReturnType<typeof openTools> | undefined
  for (const name of await clusterNames()) {
    const { state, folder = '', sshPort: port, address } = (await machineStatus(machineCalled(name))) ?? {}
    if (state !== 'up' || port === undefined || address === undefined) continue
    const ssh = async (options: readonly string[]): Promise<string[]> => {
      tools ??= openTools(context)
      const target = { user: 'core', port, options, forwardAgent: options.includes('-A') }
      const { file, args, env } = new Ssh(folder, (await tools).host.programs, target).command(
        undefined,
        false,
      )
      const variables = Object.entries(env).map(([variable, value]) => `${variable}=${value}`)
      return ['env', '-C', folder, ...variables, file, ...args.toSpliced(-1, 0, '--')]
    }
    entries.push({ name, address, ssh })
  }
  if (entries.length === 0) return undefined
  return { name: `your virtual machines (${someOf(entries.map(({ address }) => address))})`, entries }
}
