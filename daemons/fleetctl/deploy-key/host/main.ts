// orlop-redeploy, the forced command of a key for CI (docs/ci.md). It runs as root, and its input is a stranger's text.

import { DEPLOY_KEYS_FILE, type DeployKey, decodeDeployKeys } from '#lib/apps/deploy-keys.ts'
import { type RedeployAnswer, type RedeployBody, readTagWords } from '#lib/apps/redeploy.ts'
import { APPD_SOCKET } from '#lib/apps/shapes.ts'
import { Flags } from '#lib/cli/flags.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { Appd, appPath } from '../../apps/host/appd.ts'
import { follow, sendOnce, whenAvailable } from '../../apps/host/follow.ts'
import { linesText, planLines } from '../../apps/text.ts'
import type { Context } from '../../command.ts'
import { GLOBAL_FLAGS, readSettings } from '../../fleetctl-flags.ts'
import { processIo } from '../../host/process.ts'
import { Failure, type Io } from '../../io.ts'

/** `Request` is a login by a deploy key. */
interface Request {
  /** These two come from the key's forced command. */
  app: string
  fingerprint: string
  /** The command that the client has sent. */
  input: AsyncIterable<Uint8Array>
  socketPath: string
  keysFile: string
}

/** A hundred services, each with a tag and a digest. */
const INPUT_BYTES_MAX = 32 * 1024
const BUSY_MS_MAX = 20 * 60_000
const ASK_EACH_MS = 5_000
const USAGE_STATUS = 2
const HELP = `orlop-redeploy is the command that a key of cluster/deploy_keys runs. People use fleetctl redeploy APP instead.

usage: orlop-redeploy APP FINGERPRINT   gives the app the SERVICE=TAG words of the input, in the name of that key
`

/**
 * `main` returns the status of `fleetctl deploy`: 0 if the app runs these images, 2 for wrong words, and else 1.
 *
 * @param given replaces parts of the machine and of the process, for tests
 */
export async function main(args: string[], given: Partial<Request> & { io?: Io } = {}): Promise<number> {
  const [app, fingerprint] = args
  if (args.length !== 2 || args.some(word => word.startsWith('-'))) {
    const wantsHelp = args.some(word => /^--?h(elp)?$/.test(word))
    if (!wantsHelp && args.length > 0)
      process.stderr.write(linesText([`orlop-redeploy: invalid arguments: ${args.join(' ')}`]))
    process[wantsHelp ? 'stdout' : 'stderr'].write(HELP)
    return wantsHelp ? 0 : USAGE_STATUS
  }
  const { input = process.stdin, socketPath = APPD_SOCKET, keysFile = DEPLOY_KEYS_FILE } = given
  const io = { ...(given.io ?? lastingIo()), env: { FLEETCTL_APPS_ENDPOINT: `unix://${socketPath}` } }
  return await redeploy({ app: app!, fingerprint: fingerprint!, input, socketPath, keysFile }, io)
}

async function redeploy(request: Request, io: Io): Promise<number> {
  const flags = new Flags([...GLOBAL_FLAGS, { names: ['no-block'], type: 'bool', usage: '' }])
  const connect = () => Promise.reject(new Error('a deploy key has no use for fleet'))
  const context: Context = { flags, words: [], settings: await readSettings(flags, io), io, connect }
  const appd = new Appd(context)
  try {
    await findKey(request)
    return await report(request.app, await ask(request, await readTags(request), appd, io), appd, context)
  } catch (error) {
    const line = error instanceof Failure ? error.message : describeFailure(error)
    if (line === undefined) throw error
    io.err(linesText([line]))
    return error instanceof Failure ? error.status : 1
  } finally {
    await appd.close()
  }
}

/** A lost connection stops nothing, so output that nobody reads is dropped. */
function lastingIo(): Io {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
  return processIo()
}

/** sshd has checked the key at the login. But a connection can outlast the key, and run one command after another. */
async function findKey({ app, fingerprint, keysFile }: Request): Promise<DeployKey> {
  const keys = decodeDeployKeys(`${(await readIfThere(keysFile)) ?? ''}`)
  const key = keys.find(one => one.app === app && one.fingerprint === fingerprint)
  if (key === undefined) throw new Failure(`this key is not in cluster/deploy_keys/${app} any more`)
  return key
}

async function readTags({ app, input }: Request): Promise<RedeployBody['tags']> {
  const refuse = (why: string) => new Failure(`${why}. This key only gives ${app} new images.`, USAGE_STATUS)
  let bytes = Buffer.alloc(0)
  for await (const piece of input) {
    bytes = Buffer.concat([bytes, piece])
    if (bytes.length > INPUT_BYTES_MAX) throw refuse('the command is too long')
  }
  const words = `${bytes}`.split(/[ \t\r\n]+/).filter(word => word !== '')
  // Somebody who only tries the login, or a script with an unset variable, must not restart every service whose tag has moved.
  if (words.length === 0) throw refuse('no service is named; write SERVICE=TAG after the address')
  try {
    return readTagWords(words)
  } catch (error) {
    throw error instanceof UserError ? refuse(describeFailure(error)!) : error
  }
}

/** `ask` sends the request until the app is free for it. */
async function ask(
  request: Request,
  tags: RedeployBody['tags'],
  appd: Appd,
  io: Io,
): Promise<RedeployAnswer> {
  const send = async () => {
    const body: RedeployBody = { tags, by: (await findKey(request)).label, isRestricted: true }
    return await appd.lines<RedeployAnswer>(`${appPath(request.app)}/redeploy`, body)
  }
  const endAt = io.now() + BUSY_MS_MAX
  for (let told: string | undefined; ; await io.sleep(ASK_EACH_MS)) {
    const answer = await whenAvailable(() => sendOnce(request.app, send, io), io)
    if (answer.kind !== 'busy' || io.now() >= endAt) return answer
    if (answer.reason !== told)
      io.err(linesText([`waiting for up to ${BUSY_MS_MAX / 60_000} minutes: ${answer.reason}`]))
    told = answer.reason
  }
}

async function report(app: string, answer: RedeployAnswer, appd: Appd, context: Context): Promise<number> {
  const { io } = context
  const noted = (notes: readonly string[]) => notes.map(note => `note: ${note}`)
  switch (answer.kind) {
    case 'busy':
    case 'refused':
      io.err(
        linesText([...(answer.kind === 'busy' ? [answer.reason] : answer.refusals), 'Nothing was changed.']),
      )
      return 1
    case 'unchanged':
      io.out(linesText([`${app}: nothing to do`, ...noted(answer.notes)]))
      return 0
    case 'planned':
      throw new Error('appd has only planned, which was not asked')
    case 'begun':
      io.out(linesText([...planLines(answer.plan), ...noted(answer.plan.notes)]))
      return await follow(appd, answer.app, context)
  }
}
