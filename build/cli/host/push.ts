import { join } from 'node:path'
import { Writable } from 'node:stream'
import { type Arch, archWords, DEFAULT_ARCH, forArch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import type { Progress } from '#lib/progress.ts'
import { decodeConf } from '#lib/update-conf/read.ts'
import { CHANNEL_TYPE, decodeChannel } from '../../../update-engine/release/channel.ts'
import { decodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { channelPath } from '../../../update-engine/release/places.ts'
import { compareVersions } from '../../../update-engine/release/version.ts'
import { Cache } from '../../cache/host/cache.ts'
import { bringAgent } from '../../release/host/bring.ts'
import { deliver } from '../../release/host/deliver.ts'
import { checkChannelName } from '../../release/host/folder.ts'
import { describeRestart, type Restart, restartOf } from '../../release/restart.ts'
import { describeOperation, StatusReader, type UpdateStatus } from '../../release/status.ts'
import type { Ssh } from '../../vm/machine/host/ssh.ts'
import type { Arguments, CliContext, Command } from '../command.ts'
import { lookUp, machineCalled, needRunning, openMachine } from './machines.ts'
import { releasesFolder } from './operator.ts'

/** Where the release lies on the machine during installation. The agent cannot see the temporary folders. */
const PLACE = '/home/core/.orlop-release'
/** The agent reports its progress, and may be silent for this long. */
const SILENCE_MS_MAX = 3_600_000
const CONF_FILES = ['/etc/coreos/update.conf', '/usr/share/coreos/update.conf']

export const pushCommand: Command = {
  name: 'push',
  summary: 'copy a release to a machine and install it',
  usage: 'NAME [--release DIR] [--channel NAME] [--version X.Y.Z]',
  flags: {
    release: { type: 'string', value: 'DIR', help: 'release folder (default: out/releases)' },
    channel: {
      type: 'string',
      value: 'NAME',
      help: 'channel that the machine follows',
      default: 'stable',
    },
    version: {
      type: 'string',
      value: 'X.Y.Z',
      help: 'release to install (default: the highest in the channel)',
    },
    whole: { type: 'boolean', help: 'copy the whole release, not only what the machine lacks' },
    retry: { type: 'boolean', help: 'install a version that failed on the machine or was rolled back' },
    json: { type: 'boolean', help: 'print the result as JSON' },
  },
  operands: { min: 1, max: 1 },
  examples: [
    [
      'npm run orlop -- release && npm run orlop -- push core-01',
      'builds this checkout and installs it on core-01',
    ],
    [
      'npm run orlop -- push core-01 --release /media/usb/releases',
      'installs from another release folder, for hosts without a network',
    ],
  ],
  async plan(parsed, context) {
    const { name, source, version } = await readPush(parsed, context)
    await needRunning(name)
    const lines = [
      `This installs ${version} from ${source} on ${name}, unless it runs that already.`,
      'The machine then restarts as its reboot strategy says.',
    ]
    // The former version stays in the other slot.
    return { lines, asks: false }
  },
  async run(parsed, context) {
    const { name, source, arch, version } = await readPush(parsed, context)
    await using machine = await openMachine(machineCalled(name), context)
    const ssh = machine.ssh
    const running = await askRunning(ssh)
    if (running.version === version) {
      const answer = { machine: name, isInstalled: false, operation: 'IDLE', progress: 0, version }
      context.print(parsed.set('json') ? JSON.stringify(answer) : `${name} already runs ${version}.`)
      return 0
    }
    const { progress, signal } = context
    const delivery = {
      source,
      version,
      arch,
      place: PLACE,
      running: parsed.set('whole') ? undefined : running.rootHash,
    }
    const means = { root: context.root, cache: await Cache.open(), progress, signal }
    await deliver(delivery, ssh, means)
    const agent = running.hasAgent ? undefined : await bringAgent(ssh, PLACE, means)
    // Afterwards the machine may be restarting already.
    const restart = await askRestart(ssh)
    const ended = await install(ssh, { name, version, agent, retries: parsed.set('retry') }, progress)
    report(ended, { name, version, restart }, parsed, context)
    return 0
  },
}

async function readPush(parsed: Arguments, context: CliContext) {
  const name = parsed.operands[0]!
  const source = releasesFolder(parsed, context, 'release')
  const arch = (await lookUp(machineCalled(name).folder))?.record.arch ?? DEFAULT_ARCH
  return { name, source, arch, version: await chooseVersion(source, arch, parsed) }
}

/** The release to push, of those that the channel offers. */
async function chooseVersion(source: string, arch: Arch, parsed: Arguments): Promise<string> {
  const name = checkChannelName(parsed.text('channel')!)
  const file = join(source, channelPath(name, arch))
  const bytes = await readIfThere(file)
  if (bytes === undefined)
    throw new UserError(
      `there is no channel ${name}${forArch(arch)} in ${source}`,
      `make it with \`npm run orlop -- release${archWords(arch)}\``,
    )
  const envelope = decodeEnvelope(bytes, file)
  if (envelope.payloadType !== CHANNEL_TYPE) throw new UserError(`${file} is not a channel document`)
  const versions = decodeChannel(envelope.payload, file).releases.map(({ version }) => version)
  const given = parsed.text('version')
  const highest = versions.sort(compareVersions).at(-1)
  const found = given === undefined ? highest : versions.find(version => version === given)
  if (found !== undefined) return found
  throw new UserError(
    `channel ${name} in ${source} does not offer ${given ?? 'anything'}`,
    `it has ${versions.join(', ') || 'no release'}; see \`npm run orlop -- channel --help\``,
  )
}

interface Running {
  version: string | undefined
  rootHash: string | undefined
  /** Images from before there were updates have no `update_engine`. */
  hasAgent: boolean
}

async function askRunning(ssh: Ssh): Promise<Running> {
  const text = await ssh.output(
    'cat /proc/cmdline /etc/os-release; [ ! -e /usr/bin/update_engine ] || echo HAS_AGENT',
  )
  return {
    hasAgent: /^HAS_AGENT$/m.test(text),
    version: /^VERSION_ID="?([^"\n]+)/m.exec(text)?.[1],
    rootHash: /\borlop\.roothash=([0-9a-f]{64})\b/.exec(text)?.[1],
  }
}

async function askRestart(ssh: Ssh): Promise<Restart> {
  const reads = CONF_FILES.map(path => `sudo base64 -w0 ${path} 2>/dev/null; echo`)
  const show = 'systemctl show --property=LoadState,Environment locksmithd.service'
  const lines = (await ssh.output([...reads, show].join('; '))).split('\n')
  const files = CONF_FILES.map((path, index) => decodeConf(Buffer.from(lines[index] ?? '', 'base64'), path))
  return restartOf(lines.slice(CONF_FILES.length).join('\n'), files)
}

/** The agent's final status, and the last line that it printed. */
interface Ended {
  status: UpdateStatus
  reason: string | undefined
}

/**
 * Has the machine install what was copied, and shows how far it is.
 *
 * @param agent program that was copied along; undefined when the machine has its own
 * @throws UserError with its reason
 */
async function install(
  ssh: Ssh,
  {
    name,
    version,
    agent,
    retries,
  }: { name: string; version: string; agent: string | undefined; retries: boolean },
  progress: Progress,
): Promise<Ended> {
  const reader = new StatusReader()
  let task = progress.begin(`${name}: asking for the update`)
  let operation = ''
  const output = new Writable({
    write(piece: Buffer, _encoding, done) {
      if (reader.update(piece.toString('utf8')) && reader.status.operation !== operation) {
        operation = reader.status.operation
        task.end()
        task = progress.begin(`${name}: ${describeOperation(operation)}`)
      }
      done()
    },
  })
  const words = `-from=${PLACE} -target=${version}${retries && agent === undefined ? ' -retry' : ''}`
  const command =
    agent === undefined ? `sudo update_engine_client -update ${words}` : `sudo ${agent} -now ${words}`
  try {
    const { code, stderr } = await ssh.exec(command, { output, silenceMs: SILENCE_MS_MAX })
    const reason = stderr.trim().split('\n').at(-1) || reader.others.at(-1)
    if (code === 0) return { status: reader.status, reason }
    throw new UserError(`${name} did not install the release: ${reason ?? `status ${code}`}`)
  } finally {
    task.end()
    await ssh.exec(`rm -rf ${PLACE}`)
  }
}

function report(
  { status, reason }: Ended,
  { name, version, restart }: { name: string; version: string; restart: Restart },
  parsed: Arguments,
  context: CliContext,
): void {
  const waiting = status.operation === 'UPDATED_NEED_REBOOT' ? status.version : undefined
  const isInstalled = waiting === version
  if (parsed.set('json')) {
    const more = isInstalled ? { restart } : { reason }
    context.print(JSON.stringify({ machine: name, isInstalled, ...status, version, ...more }))
    return
  }
  if (isInstalled) context.print(`${name} has installed ${version}.`)
  else context.print(`${name} did not install ${version}: ${reason ?? 'it runs a later version'}`)
  if (waiting === undefined) return
  if (!isInstalled) context.print(`Version ${waiting} is already installed and waits for a reboot.`)
  for (const line of describeRestart(restart, name)) context.print(line)
}
