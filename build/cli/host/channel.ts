import { ARCHS, DEFAULT_ARCH, forArch } from '#lib/architecture.ts'
import type { Channel } from '../../../update-engine/release/channel.ts'
import { checkVersion } from '../../../update-engine/release/version.ts'
import { changeLines, offerText } from '../../release/channel-lines.ts'
import { checkChannelName } from '../../release/host/folder.ts'
import { type Publisher, previewChannels, publishChannels } from '../../release/host/publish.ts'
import { Survey } from '../../release/host/survey.ts'
import { CHANNEL_DAYS_MAX, type ChannelEdit } from '../../release/next-channel.ts'
import { parseWaves } from '../../release/waves.ts'
import { type Arguments, asUsage, type CliContext, type Command, type Flag, UsageError } from '../command.ts'
import { ARCH_FLAG } from './arch.ts'
import {
  KEY_FLAGS,
  newKeysLine,
  OUT_FLAG,
  openPublisher,
  PUBLISH_FLAGS,
  placeName,
  readPublisher,
} from './operator.ts'

/** Which machines of a channel may install a release, and when. */
export const OFFER_FLAGS: Record<string, Flag> = {
  waves: {
    type: 'string',
    value: 'LIST',
    help: 'roll out in waves, such as 1%,10%+4h,100%+2d; `none` updates all machines at once',
    check: text => parseWaves(text, Date.now()),
    isCautious: true,
  },
  critical: { type: 'boolean', help: 'skip the waves, for a vulnerability that is being exploited' },
  from: {
    type: 'string',
    value: 'VERSION',
    help: 'oldest version that may update to this release directly',
    check: checkVersion,
  },
  days: {
    type: 'string',
    value: 'N',
    help: 'days until the channel expires unless it is signed again',
    default: String(CHANNEL_DAYS_MAX),
  },
}

const VERSIONS_FLAG: Omit<Flag, 'help'> = {
  type: 'string',
  value: 'VERSIONS',
  isList: true,
  check: (version, flag) => checkVersion(version.trim(), flag),
}
/** The flags that change a channel. */
const EDITS = ['new', 'add', 'remove', 'revoke', 'version', 'min-rollback-index', ...Object.keys(OFFER_FLAGS)]

export const channelCommand: Command = {
  name: 'channel',
  summary: 'choose which releases a channel offers and when, and sign it',
  usage: '[NAME | --all] [--publish HOST:DIR] [--add VERSION] [--waves LIST] [--revoke VERSION] [--show]',
  flags: {
    out: OUT_FLAG,
    ...PUBLISH_FLAGS,
    arch: ARCH_FLAG,
    all: { type: 'boolean', help: 're-sign or show all channels of all architectures without changing them' },
    new: { type: 'boolean', help: 'create the channel if it does not exist, even without a release' },
    add: { ...VERSIONS_FLAG, help: 'offer these releases from the release folder' },
    remove: { ...VERSIONS_FLAG, help: 'stop offering these releases' },
    revoke: { ...VERSIONS_FLAG, help: 'permanently revoke these releases in all channels' },
    version: {
      type: 'string',
      value: 'VERSION',
      help: 'release that --waves, --critical and --from apply to (default: the highest)',
      check: checkVersion,
    },
    ...OFFER_FLAGS,
    'min-rollback-index': {
      type: 'string',
      value: 'N',
      help: 'machines refuse releases with a lower rollback index',
    },
    show: { type: 'boolean', help: 'show the channel without changing or signing it', isCautious: true },
    ...KEY_FLAGS,
    json: { type: 'boolean', help: 'print the channel as JSON; with --all, one line per channel' },
  },
  operands: { min: 0, max: 1 },
  examples: [
    [
      'npm run orlop -- channel --all --publish web:/srv/orlop',
      'signs the published channels for seven more days; run it daily from a timer',
    ],
    [
      'npm run orlop -- channel stable --add 1.5.0 --waves 1%,10%+4h,100%+2d',
      'promotes 1.5.0 to stable, in three waves',
    ],
    ['npm run orlop -- channel stable --revoke 1.4.1', 'stops machines from installing 1.4.1'],
    [
      'npm run orlop -- channel stable --version 1.6.0 --from 1.5.0',
      'machines older than 1.5.0 update to 1.5.0 first',
    ],
  ],
  async plan(parsed, context) {
    const { name, edit, isEdited } = readEdit(parsed)
    // The daily signing changes no offer. cron mails whatever it prints on stderr, so it shows no plan unasked.
    if (parsed.set('show') || (!isEdited && !parsed.set('dry-run'))) return { lines: [], asks: false }
    const place = placeName(parsed, context)
    const signing = `This signs ${name === undefined ? 'all channels' : `channel ${name}`} in ${place} for ${edit.days} days.`
    const publisher = await readPublisher(parsed, context)
    if (publisher === undefined) return { lines: [newKeysLine(parsed), signing], asks: isEdited }
    const lines: string[] = []
    for (const one of name === undefined ? await withChannels(publisher) : [publisher])
      for (const { before, channel } of await previewChannels(one, name, edit))
        lines.push(...changeLines(before, channel, place, Date.now()))
    return { lines, asks: isEdited }
  },
  async run(parsed, context) {
    const { name, edit } = readEdit(parsed)
    const publisher = await openPublisher(parsed, context)
    const channels: Channel[] = []
    const failures: unknown[] = []
    // One architecture's trouble must not let the channels of the other expire.
    for (const one of name === undefined ? await withChannels(publisher) : [publisher])
      await (parsed.set('show') ? readShown(one, name) : publishChannels(one, name, edit)).then(
        found => channels.push(...found),
        error => failures.push(error),
      )
    if (failures.length > 0) throw failures[0]
    if (name !== undefined) await noteOthers(publisher, edit.revoke)
    if (channels.length === 0)
      context.print(
        `no ${name === undefined ? 'channels' : `channel ${name}`} in ${publisher.destination?.name ?? publisher.out}`,
      )
    // Programs get one document for one name.
    const shown = name !== undefined && parsed.set('json') ? channels.slice(0, 1) : channels
    for (const channel of shown) showChannel(channel, publisher, parsed, context)
    return 0
  },
}

function readEdit(parsed: Arguments) {
  const [operand] = parsed.operands
  const name = parsed.set('all') ? undefined : asUsage('channel', () => checkChannelName(operand ?? 'stable'))
  const edits = EDITS.filter(flag => parsed.set(flag) || parsed.all(flag).length > 0)
  if (parsed.set('show') && edits.length > 0)
    throw new UsageError(
      `channel: --show changes nothing, so --${edits[0]} has no effect`,
      'give one of them',
    )
  const single = operand ?? edits.filter(flag => flag !== 'days').map(flag => `--${flag}`)[0]
  if (name === undefined && single !== undefined)
    throw new UsageError(`channel: --all cannot be used with ${single}`, 'name one channel to change it')
  const edit = {
    ...offerOf(parsed),
    version: parsed.text('version'),
    add: versionsIn(parsed, 'add'),
    remove: versionsIn(parsed, 'remove'),
    revoke: versionsIn(parsed, 'revoke'),
    minRollbackIndex: parsed.count('min-rollback-index', { min: 0, max: 1_000_000 }),
    isNew: parsed.set('new'),
  }
  return { name, edit, isEdited: edits.some(flag => flag !== 'days') }
}

/** A publisher for each architecture that has channels, unless one is named. */
async function withChannels(publisher: Publisher): Promise<Publisher[]> {
  const found: Publisher[] = []
  for (const arch of publisher.arch === undefined ? ARCHS : [])
    if ((await Survey.take({ ...publisher, arch })).names.length > 0) found.push({ ...publisher, arch })
  return found.length > 0 ? found : [publisher]
}

/** A revocation holds for one architecture, and the same version of another may have the same fault. */
async function noteOthers(publisher: Publisher, revoked: readonly string[]): Promise<void> {
  for (const arch of revoked.length === 0 ? [] : ARCHS) {
    if (arch === (publisher.arch ?? DEFAULT_ARCH)) continue
    const { releases, revoked: gone } = await Survey.take({ ...publisher, arch })
    for (const { release } of releases)
      if (revoked.includes(release.version) && !gone.has(release.version))
        publisher.note?.(
          `${release.version} for ${arch} is not revoked: run the command again with --arch ${arch}`,
        )
  }
}

/** Returns a channel as machines get it, or all of them. @throws UserError when one is invalid */
async function readShown(publisher: Publisher, name: string | undefined): Promise<Channel[]> {
  const survey = await Survey.take(publisher)
  return (name === undefined ? survey.names : [name]).flatMap(one => {
    const invalid = survey.truth.invalid.get(one)
    if (invalid !== undefined) throw invalid
    if (survey.isOutdated(one, []))
      publisher.note?.(`channel ${one} lacks a change, a revocation or a current signature: sign it again`)
    return survey.truth.channels.get(one)?.channel ?? []
  })
}

/** Converts the flags for a release in a channel to a `ChannelEdit`. */
export function offerOf(parsed: Arguments): ChannelEdit {
  const [waves, from] = [parsed.text('waves'), parsed.text('from')]
  return {
    days: parsed.count('days', { min: 1, max: CHANNEL_DAYS_MAX })!,
    trustsClock: parsed.set('trust-clock'),
    ...(waves === undefined ? {} : { waves: parseWaves(waves, Date.now()) }),
    ...(from === undefined ? {} : { from: checkVersion(from, '--from') }),
    ...(parsed.set('critical') ? { critical: true } : {}),
  }
}

function versionsIn(parsed: Arguments, flag: string): string[] {
  return (parsed.text(flag)?.split(',') ?? []).map(version => checkVersion(version.trim(), `--${flag}`))
}

/** Prints a channel, for people or as JSON. */
export function showChannel(
  channel: Channel,
  { out, destination }: Pick<Publisher, 'out' | 'destination'>,
  parsed: Arguments,
  context: CliContext,
): void {
  if (parsed.set('json')) {
    context.print(JSON.stringify(channel))
    return
  }
  context.print(
    `channel ${channel.channel}${forArch(channel.arch)} in ${destination?.name ?? out}, expires on ${channel.expires.slice(0, 10)}`,
  )
  for (const one of channel.releases.toReversed())
    context.print(`  ${one.version.padEnd(12)} ${offerText(one, Date.now())}`)
  if (channel.revoked.length > 0) context.print(`  revoked: ${channel.revoked.join(', ')}`)
}
