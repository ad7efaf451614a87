// A service's `post_start` and `pre_stop`. `appctl` runs them itself, since `appd` may have stopped first at a shutdown.

import { once } from 'node:events'
import { request } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { containerName, instanceOf } from '#lib/apps/names.ts'
import type { Hook } from '#lib/apps/revision.ts'
import { UNHEALTHY } from '#lib/apps/status/lines.ts'
import { UserError } from '#lib/errors.ts'
import { Docker } from '../../docker/host/docker.ts'
import { Copies } from './copies.ts'

const POLL_MS = 100
/** A `post_start` that takes long says so this often, in the line that a deploy shows. */
const REMINDER_SECONDS = 20
/** `docker start` has begun beside `appctl ready`, and has failed without a trace if nothing happens for this long. */
const START_MS_MAX = 5 * 60_000
/** Docker's default `stop_grace_period`. */
const GRACE_SECONDS = 10
/** A frame of output has a stream's number, three zeros, and its size in four bytes. */
const HEADER_BYTES = 8

type Write = (bytes: Uint8Array) => void

/**
 * `runHooks` runs the hooks of a unit's container in their order, and passes on their output. The first failure ends
 * them. `post_start` has no deadline but the roll-out's, and `pre_stop` has the service's grace period.
 *
 * @throws UserError
 */
export async function runHooks(
  kind: 'post_start' | 'pre_stop',
  unit: string,
  root: string,
  write: Write,
): Promise<void> {
  const instance = instanceOf(unit)
  const { service } = (instance && (await new Copies(root).read(instance))) ?? {}
  const hooks = kind === 'post_start' ? service?.postStart : service?.preStop
  if (hooks === undefined) return
  const socketPath = `${root}/run/docker.sock`
  const [docker, name] = [new Docker(socketPath), containerName(instance!)]
  const statusOf = async () => (await docker.inspectContainer(name))?.State.Status
  for (let waitedMs = 0; kind === 'post_start' && (await statusOf()) === 'created'; waitedMs += POLL_MS) {
    if (waitedMs > START_MS_MAX) throw new UserError('Docker has not started the container')
    await pause(POLL_MS)
  }
  if ((await statusOf()) !== 'running') {
    // As in Compose, a container that has ended by itself gets no `pre_stop`.
    if (kind === 'pre_stop') return
    throw new UserError('the container has ended before its post_start')
  }
  const seconds = Number(service!.container.StopTimeout ?? GRACE_SECONDS)
  const late = kind === 'pre_stop' ? AbortSignal.timeout(seconds * 1000) : undefined
  for (const [at, hook] of hooks.entries()) {
    let spentSeconds = 0
    using _ = setInterval(() => {
      spentSeconds += REMINDER_SECONDS
      if (kind === 'post_start')
        write(Buffer.from(`${UNHEALTHY}: post_start ${at + 1} has run for ${spentSeconds} s\n`))
    }, REMINDER_SECONDS * 1000)
    const status = await exec(docker, socketPath, name, hook, write, late).catch(error => {
      if (late?.aborted)
        throw new UserError(`${kind} ${at + 1} has not ended within the stop_grace_period of ${seconds} s`)
      throw error instanceof UserError ? error : new UserError(`${kind} ${at + 1}: Docker: ${error.message}`)
    })
    if (status !== 0) throw new UserError(`${kind} ${at + 1} exited with status ${status}`)
  }
}

async function exec(
  docker: Docker,
  socketPath: string,
  container: string,
  hook: Hook,
  write: Write,
  signal: AbortSignal | undefined,
): Promise<number> {
  const id = await docker.createExec(container, hook)
  const headers = { 'Content-Type': 'application/json' }
  const call = request({
    socketPath,
    method: 'POST',
    path: `/v1.45/exec/${id}/start`,
    headers,
    signal,
    agent: false,
  })
  const [answer] = await once(call.end('{}'), 'response')
  if (answer.statusCode !== 200) throw new Error(`status ${answer.statusCode}`)
  let [rest, dueBytes, isLineOpen] = [Buffer.alloc(0), 0, false]
  for await (const chunk of answer) {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= (dueBytes === 0 ? HEADER_BYTES : 1)) {
      const part = rest.subarray(0, dueBytes || HEADER_BYTES)
      rest = rest.subarray(part.length)
      if (dueBytes === 0) dueBytes = part.readUInt32BE(4)
      else {
        dueBytes -= part.length
        isLineOpen = part.at(-1) !== 0x0a
        write(part)
      }
    }
  }
  if (isLineOpen) write(Buffer.from('\n'))
  // The output may end before the command does.
  for (; ; await pause(POLL_MS, undefined, { signal })) {
    const { Running, ExitCode } = await docker.inspectExec(id)
    if (!Running && ExitCode !== null) return ExitCode
  }
}
