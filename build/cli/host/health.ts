import { Ssh } from '../../vm/machine/host/ssh.ts'
import type { CliContext } from '../command.ts'
import { lookUp, type NamedMachine, openTools } from './machines.ts'

/** Members of a new cluster wait for one another, the last of which may just have booted. */
const HEALTHY_MS = 180_000
const PAUSE_MS = 1000

/** `startsEtcd` tells whether user-data starts an etcd on each machine. */
export function startsEtcd(userData: string): boolean {
  return (
    /^\s*-?\s*name:\s*["']?etcd2?\.service/m.test(userData) || /"name":\s*"etcd2?\.service"/.test(userData)
  )
}

/** Checks whether `etcdctl cluster-health` reports a healthy cluster of at least `count` members. */
export function isHealthy(output: string, count: number): boolean {
  const members = output.match(/^member \S+ is healthy/gm) ?? []
  return /^cluster is healthy$/m.test(output) && members.length >= count
}

/**
 * Waits until the machines have formed a cluster, when their user-data has them do so, and shows what etcd says of it.
 * A timeout is reported but is not a failure, because the machines are up.
 */
export async function waitHealthy(
  machines: readonly NamedMachine[],
  userData: string,
  context: CliContext,
): Promise<void> {
  if (!startsEtcd(userData)) return
  const { host } = await openTools(context)
  const [first] = machines
  const port = (await lookUp(first!.folder))?.record.sshPort
  if (port === undefined) return
  const ssh = new Ssh(first!.folder, host.programs, { user: 'core', port })
  const task = context.progress.begin('Waiting for the etcd cluster')
  const output = await askHealth(ssh, machines.length, { timeoutMs: HEALTHY_MS, signal: context.signal })
  if (isHealthy(output, machines.length)) {
    task.end()
    for (const line of output.trim().split('\n')) context.print(line)
    return
  }
  task.end('not yet')
  context.progress.note(
    `etcd is not healthy yet: ${output.trim().split('\n').at(-1) || 'no answer'}; see \`npm run orlop -- ssh ${first!.name} -- journalctl -u etcd\``,
  )
}

/**
 * `askHealth` runs `etcdctl cluster-health` until the cluster is healthy or the time is over, and returns the last
 * answer. One question may take all the time that is left: an abandoned etcdctl goes on in the guest, and slows the
 * next one down.
 */
export async function askHealth(
  ssh: Pick<Ssh, 'exec'>,
  count: number,
  { timeoutMs, signal }: { timeoutMs: number; signal: AbortSignal },
): Promise<string> {
  const endMs = performance.now() + timeoutMs
  let output = ''
  while (performance.now() < endMs && !signal.aborted) {
    const options = { timeoutMs: endMs - performance.now(), signal }
    const answer = await ssh.exec('etcdctl cluster-health', options).catch(() => undefined)
    if (answer !== undefined) output = answer.stdout + answer.stderr
    if (isHealthy(output, count)) break
    await new Promise(resolve => setTimeout(resolve, PAUSE_MS))
  }
  return output
}
