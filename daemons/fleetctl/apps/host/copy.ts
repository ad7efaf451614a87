// `fleetctl cp`. Docker's own client reads and writes the container, on its machine, and a tar goes through SSH.

import { randomBytes } from 'node:crypto'
import { lstat, realpath } from 'node:fs/promises'
import { basename, posix } from 'node:path'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { packTree } from '#lib/apps/archive/host/pack.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { type Copy, copyIn, type Found, landingOf, nameOf, ownerIn } from '../copy.ts'
import { linesText } from '../text.ts'
import type { Appd } from './appd.ts'
import { receive } from './copy-receive.ts'
import { type Container, runningContainer } from './exec.ts'
import { existing, operands, serviceOf } from './named.ts'
import { type Started, startThere } from './there.ts'

/** Bits of Go's FileMode. */
const [GO_FOLDER, GO_LINK] = [2 ** 31, 2 ** 27]
const NOTES_MAX = 20

/**
 * Docker removes a file before it writes the new one. So the machine first takes the whole archive, which the word `$1`
 * closes, into a file without a name, and sees that Docker has room for it. The other arguments are Docker's.
 */
const SPOOL = `set -e
file=$(mktemp -p "\${TMPDIR:-/var/tmp}")
exec 3>"$file" 4<"$file"
rm "$file"
cat >&3
[ "$(tail -c \${#1} /dev/fd/4)" = "$1" ] || { echo 'the copy was cut off' >&2; exit 1; }
truncate -s -\${#1} /dev/fd/3
room=$(df -B1 --output=avail /var/lib/docker 2>/dev/null | tail -n 1)
[ -z "$room" ] || [ $room -gt $(stat -Lc %s /dev/fd/4) ] || { echo 'its disk is too full' >&2; exit 1; }
shift
exec docker "$@" <&4`

/** `copy` copies from or to the first instance of a service that runs. */
export async function copy(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [name, source, target] = operands(context, 3, 3, 'cp APP SOURCE TARGET')
  const order = copyIn(source!, target!)
  const { direction, local, remote } = order
  const owner = ownerIn(flags.text('chown'))
  if (flags.given('chown') && (direction === 'out' || local === '-'))
    throw new Failure('--chown is for files and folders that go into a container; leave it out', 2)
  if (local === '-' && (direction === 'out' ? process.stdout.isTTY : io.isTerminal))
    throw new Failure('- stands for a tar, and this is a terminal; use a pipe, or name a path', 2)
  const app = await existing(appd, name!)
  const service = serviceOf(app, order.service)
  const container = runningContainer(app, service, flags.number('index') || undefined)
  await appd.close()

  const there = `${remote} in ${container.name} on ${container.machine.name}`
  const plan = [direction === 'out' ? `To copy: ${there}, to ${local}` : `To copy: ${local}, to ${there}`]
  if (direction === 'in' && service.wanted > 1)
    plan.push(`note: ${service.name} has ${service.wanted} instances, and only this one gets the copy`)
  if (!(await mayProceed(context, plan))) return 0
  let notes = 0
  const note = (line: string): void => {
    if (++notes <= NOTES_MAX) io.err(linesText([`note: ${line}`]))
  }
  if (direction === 'out') await copyOut(context, container, order, note)
  else await copyInto(context, container, order, owner, note)
  if (notes > NOTES_MAX) io.err(`note: and ${notes - NOTES_MAX} more like these\n`)
  return 0
}

async function copyOut(
  context: Context,
  container: Container,
  { remote, local }: Copy,
  note: (line: string) => void,
): Promise<void> {
  const follow = context.flags.on('follow-link') ? ['-L'] : []
  const words = ['docker', 'cp', ...follow, `${container.name}:${remote}`, '-']
  const docker = await startThere(context, container.machine, words)
  docker.child.stdin.end()
  // A tar that is cut between two entries looks whole, so the status is a part of the stream.
  async function* bytes(): AsyncGenerator<Uint8Array> {
    yield* docker.child.stdout
    await succeeds(docker, container)
  }
  try {
    if (local === '-') await pipeline(bytes, process.stdout, { end: false })
    else await receive(bytes(), { source: remote, target: local }, note)
  } finally {
    docker.child.kill()
  }
}

async function copyInto(
  context: Context,
  container: Container,
  { remote, local }: Copy,
  owner: { uid: number; gid: number },
  note: (line: string) => void,
): Promise<void> {
  if (local === '-') return await send(context, container, remote, process.stdin)
  const isFollowed = context.flags.on('follow-link') || local.endsWith('/')
  const source = isFollowed ? await realpath(local) : local
  const stats = await lstat(source)
  if (!stats.isFile() && !stats.isDirectory() && !stats.isSymbolicLink())
    throw new Failure(`${local} is a socket, pipe or device; name a file or folder`)
  const { found, path } = await statPath(context, container, remote)
  const isInside = landingOf(stats.isDirectory(), remote, found) === 'inside'
  const whole = posix.resolve('/', path)
  const [folder, name] = isInside ? [whole, nameOf(local)] : [posix.dirname(whole), basename(whole)]
  if (found === 'nothing' && (await statPath(context, container, folder)).found !== 'folder')
    throw new Failure(`there is no folder ${folder} in ${container.name}; make it first`)
  await send(context, container, folder, packTree(source, name, owner, note))
}

async function send(
  context: Context,
  container: Container,
  folder: string,
  tar: AsyncIterable<Uint8Array>,
): Promise<void> {
  const closing = randomBytes(16).toString('hex')
  const words = ['sh', '-c', SPOOL, 'sh', closing, 'cp', '-', `${container.name}:${folder}`]
  const docker = await startThere(context, container.machine, words)
  docker.child.stdout.resume()
  let unread: unknown
  async function* bytes(): AsyncGenerator<Uint8Array> {
    try {
      yield* tar
      yield Buffer.from(closing)
    } catch (error) {
      unread = error // Without the closing word, the machine drops what it has got.
    }
  }
  // If the far side stops reading, its status says why.
  const isSent = await pipeline(bytes, docker.child.stdin).then(
    () => true,
    () => false,
  )
  await docker.ended
  if (unread !== undefined) throw unread
  await succeeds(docker, container)
  if (!isSent) throw new Failure('the copy was cut off; run the command again')
}

/** `statPath` says what lies at a path, behind any link. Docker's client has no command for that, and its API has. */
async function statPath(
  context: Context,
  container: Container,
  path: string,
  isBehindLink = false,
): Promise<{ found: Found; path: string }> {
  const docker = await startThere(context, container.machine, ['docker', 'system', 'dial-stdio'])
  const url = `/containers/${container.name}/archive?path=${encodeURIComponent(path)}`
  docker.child.stdin.write(`HEAD ${url} HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n`)
  const answer = await text(docker.child.stdout)
  await succeeds(docker, container)
  const [, stat] = /^x-docker-container-path-stat: (\S+)/im.exec(answer) ?? []
  // An answer to HEAD has no reason. If there is another one than that, the copy itself will tell it.
  if (stat === undefined) return { found: 'nothing', path }
  const { mode, linkTarget } = JSON.parse(Buffer.from(stat, 'base64').toString())
  // Docker has resolved the whole chain of links.
  if (mode & GO_LINK && !isBehindLink) return await statPath(context, container, linkTarget, true)
  return { found: mode & GO_FOLDER ? 'folder' : 'file', path }
}

async function succeeds({ ended }: Started, { machine }: Container): Promise<void> {
  const { status, said } = await ended
  if (status !== 0)
    throw new Failure(
      `the copy has failed on ${machine.name}: ${said.replace(/^Error response from daemon: /, '')}`,
    )
}
