import { setTimeout as pause } from 'node:timers/promises'
import { EtcdClient } from '#lib/etcd/host/client.ts'
import { checkMember, verdictLine } from '#lib/etcd/host/health.ts'
import { unlessAborted } from '../../vm/machine/host/deadline.ts'
import { LOGIN_GRACE_MS, Ssh } from '../../vm/machine/host/ssh.ts'
import { type Connect, TunnelTransport } from '../../vm/machine/host/tunnel.ts'
import type { CliContext } from '../command.ts'
import { leftBooting } from './boot.ts'
import { lookUp, type NamedMachine, openTools } from './machines.ts'

/** Members of a new cluster wait for one another, and the last one may only just have booted. */
const HEALTHY_MS = 180_000
const LOGIN_MS = 60_000
const PAUSE_MS = 1000
/** The longest that a hanging member can delay one round of checks. */
const MEMBER_MS = 10_000
/** etcd is among the units that a boot waits for, but others may take longer. */
const UNTIL_STARTED = 'timeout 90 systemctl is-system-running --wait'
const LOCAL_ETCD = 'http://127.0.0.1:2379'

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
 *
 * @param mustLogIn nobody has logged in since the start, so an SSH that stays closed is a failure
 * @returns whether etcd is healthy; undefined when the user-data starts none
 */
export async function waitHealthy(
  machines: readonly NamedMachine[],
  userData: string,
  context: CliContext,
  mustLogIn = false,
): Promise<boolean | undefined> {
  if (!startsEtcd(userData)) return undefined
  const { host } = await openTools(context)
  const [first] = machines
  const port = (await lookUp(first!.folder))?.record.sshPort
  if (port === undefined) return false
  const ssh = new Ssh(first!.folder, host.programs, { user: 'core', port, isShared: true })
  const task = context.progress.begin('Waiting for the etcd cluster')
  if (mustLogIn)
    await unlessAborted(ssh.waitReady(LOGIN_MS, LOGIN_GRACE_MS), context.signal).catch(error => {
      task.end()
      context.signal.throwIfAborted()
      throw leftBooting(first!.name, error.message)
    })
  const output = await askHealth(ssh, machines.length, { timeoutMs: HEALTHY_MS, signal: context.signal })
  await ssh.hangUp()
  context.signal.throwIfAborted()
  if (isHealthy(output, machines.length)) {
    task.end()
    for (const line of output.trim().split('\n')) context.print(line)
    return true
  }
  task.end('not yet')
  context.progress.note(
    `etcd is not healthy yet: ${output.trim().split('\n').at(-1) || 'no answer'}; see \`npm run orlop -- ssh ${first!.name} -- journalctl -u etcd\``,
  )
  return false
}

/**
 * `askHealth` asks for the report of `etcdctl cluster-health` until the cluster is healthy or the time is over, and
 * returns the last one. The host makes the report where it can, because an emulated guest takes seconds to start etcdctl.
 * One question may take all the time that is left: an abandoned etcdctl goes on in the guest, and slows the next one.
 */
export async function askHealth(
  ssh: Pick<Ssh, 'exec' | 'connect'>,
  count: number,
  { timeoutMs, signal }: { timeoutMs: number; signal: AbortSignal },
): Promise<string> {
  const endMs = performance.now() + timeoutMs
  const done = new AbortController()
  const over = AbortSignal.any([signal, done.signal, AbortSignal.timeout(timeoutMs)])
  const inGuest = async (command: string): Promise<string | undefined> => {
    const options = { timeoutMs: Math.max(endMs - performance.now(), 1), signal: over }
    const answer = await ssh.exec(command, options).catch(() => undefined)
    return answer && answer.stdout + answer.stderr
  }
  // While etcd has yet to start, etcdctl would only take the processor from it.
  let boot: 'unknown' | 'awaited' | 'over' = 'unknown'
  const fromGuest = async (): Promise<string | undefined> => {
    if (boot === 'over') return await inGuest('etcdctl cluster-health')
    if (boot === 'unknown') void inGuest(UNTIL_STARTED).then(() => (boot = 'over'))
    boot = 'awaited'
    return undefined
  }
  let output = ''
  while (!over.aborted) {
    const report = (await fromHost(address => ssh.connect(address), over)) ?? (await fromGuest())
    if (over.aborted) break
    output = report ?? output
    if (isHealthy(output, count)) break
    await pause(PAUSE_MS)
  }
  done.abort()
  return output
}

/**
 * `fromHost` returns undefined where only the guest's etcdctl can tell: etcd listens elsewhere or not yet, it wants
 * certificates, or sshd forwards nothing.
 */
async function fromHost(connect: Connect, signal: AbortSignal): Promise<string | undefined> {
  const client = new EtcdClient({ endpoints: [LOCAL_ETCD], transport: new TunnelTransport(connect) })
  const members = await client.members.list(signal).catch(() => undefined)
  if (!members?.every(({ clientURLs }) => clientURLs.every(url => url.startsWith('http://'))))
    return undefined
  const checks = await Promise.all(members.map(member => checkMember(client, member, MEMBER_MS, signal)))
  const healthy = checks.filter(({ well }) => well).length
  return checks.map(({ lines }) => lines).join('') + verdictLine(healthy, members.length)
}
