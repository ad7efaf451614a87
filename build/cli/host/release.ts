import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { archWords, forArch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { readText } from '#lib/host/text.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { checkVersion } from '../../../update-engine/release/version.ts'
import { Cache } from '../../cache/host/cache.ts'
import { readRecipes } from '../../deb/host/repository.ts'
import type { Lock } from '../../deb/lock.ts'
import { makeExtensions } from '../../extensions/host/build.ts'
import { readData } from '../../host/data.ts'
import { buildSlot } from '../../host/image.ts'
import { noteOnce } from '../../host/notes.ts'
import { offerText } from '../../release/channel-lines.ts'
import { checkChannelName } from '../../release/host/folder.ts'
import {
  checkAsked,
  checkExpiry,
  type Publisher,
  publishChannels,
  publishRelease,
} from '../../release/host/publish.ts'
import { checkNewest, makeRelease, planRelease } from '../../release/host/release.ts'
import { Survey } from '../../release/host/survey.ts'
import { TRIALS_KEPT, unusedTrials } from '../../release/host/trials.ts'
import { checkNotes, NOTES_BYTES_MAX } from '../../release/notes.ts'
import { trialBase, trialVersion } from '../../release/trial.ts'
import { parseStrict } from '../../rootfs/strict.ts'
import { Findings } from '../../tolerance.ts'
import { readVariant } from '../../variants/host/read.ts'
import { takesExtensions } from '../../variants/variant.ts'
import { defaultImageVersion } from '../../version.ts'
import { type Arguments, type CliContext, type Command, type Plan, suggest, UsageError } from '../command.ts'
import { formatBytes } from '../terminal.ts'
import { ARCH_FLAG, archOption } from './arch.ts'
import { OWNER_FLAGS, ownerOf, VARIANT_FLAG } from './build.ts'
import { OFFER_FLAGS, offerOf, showChannel } from './channel.ts'
import {
  KEY_FLAGS,
  keyFolders,
  newKeysLine,
  OUT_FLAG,
  openPublisher,
  PUBLISH_FLAGS,
  placeName,
  readPublisher,
} from './operator.ts'
import { checkNotBelow, type Refreshed, refresh } from './refresh.ts'

const INDEX_MAX = 1_000_000
/** The plan and the run share the notes, since their file may be a pipe. */
const notesRead = new WeakMap<Arguments, Promise<string | undefined>>()

export const releaseCommand: Command = {
  name: 'release',
  summary: 'build a release that machines can update to, and offer it in a channel',
  usage:
    '[--version X.Y.Z] [--refresh] [--arch NAME] [--variant NAME] [--extension NAME]... [--channel NAME] [--publish HOST:DIR] [--waves LIST]',
  flags: {
    version: {
      type: 'string',
      value: 'X.Y.Z',
      help: 'version of the release (default: 0.1.0; with --refresh, the date)',
    },
    refresh: {
      type: 'boolean',
      help: "take Debian's and Node's newest fixes, and make a release only if the image changes",
    },
    rehearse: {
      type: 'boolean',
      help: 'with --refresh: offer it only if a virtual machine with the former release updates to it',
      isCautious: true,
    },
    arch: ARCH_FLAG,
    variant: VARIANT_FLAG,
    extension: {
      type: 'string',
      value: 'NAME',
      help: 'include this extension from image/extensions; repeatable (default: all)',
      multiple: true,
    },
    'no-extensions': { type: 'boolean', help: 'include no extensions' },
    channel: {
      type: 'string',
      value: 'NAME',
      help: 'channel that offers the release',
      check: checkChannelName,
      default: 'stable',
    },
    'no-channel': {
      type: 'boolean',
      help: 'add it to no channel; do that later with `orlop channel NAME --add VERSION`',
    },
    out: OUT_FLAG,
    ...PUBLISH_FLAGS,
    notes: { type: 'string', value: 'TEXT', help: 'release notes' },
    'notes-file': { type: 'string', value: 'FILE', help: 'read the release notes from FILE' },
    ...OFFER_FLAGS,
    'rollback-index': {
      type: 'string',
      value: 'N',
      help: 'rollback index of the release; raise it when older versions are vulnerable',
    },
    'allow-older': { type: 'boolean', help: 'allow a version below the newest, for a maintenance branch' },
    ...KEY_FLAGS,
    ...OWNER_FLAGS,
    json: { type: 'boolean', help: 'print the release document as JSON' },
  },
  operands: { min: 0, max: 0 },
  examples: [
    ['npm run orlop -- release', 'builds a trial release; with development keys, each gets a unique version'],
    ['npm run orlop -- push core-01', 'installs it on core-01'],
    [
      'npm run orlop -- release --version 1.5.0 --channel beta',
      'adds 1.5.0 to out/releases and to channel beta',
    ],
    [
      'npm run orlop -- release --version 1.5.0 --publish web:/srv/orlop',
      'also copies it to the web server that machines use as MIRROR',
    ],
    ['npm run orlop -- release --version 1.5.0 --arch arm64', 'adds the same version for arm64 machines'],
    [
      'npm run orlop -- release --refresh --rehearse --publish web:/srv/orlop',
      'for cron or CI, every night: signs the channel again, and releases the fixes if there are any',
    ],
  ],
  plan,
  async run(parsed, context) {
    checkUsage(parsed)
    const notes = await notesOf(parsed, context)
    const publisher = await openPublisher(parsed, context)
    const given = parsed.text('version')
    const isTrial = publisher.keyring.root.isForDevelopment && given === undefined && !parsed.set('refresh')
    const offer = offerOf(parsed)
    const { release, needsPerson } = await make(
      publisher,
      { notes, isTrial, days: offer.days },
      parsed,
      context,
    )
    const status = needsPerson ? 1 : 0
    if (release === undefined) {
      context.print(parsed.set('json') ? 'null' : 'Nothing has changed, so there is no release.')
      return status
    }
    const { version } = release
    if (parsed.set('json')) context.print(JSON.stringify(release))
    else {
      const size = release.root.size + release.boot.vmlinuz.size + release.boot.initrd.size
      context.print(
        `release ${version}, ${formatBytes(size)}: ${join(publisher.out, releaseFolder(version, publisher.arch))}`,
      )
    }
    if (parsed.set('no-channel')) await publishRelease(publisher, version)
    else await offerRelease(publisher, version, { offer, isTrial }, parsed, context)
    return status
  },
}

function checkUsage(parsed: Arguments): void {
  if (parsed.set('rehearse') && !parsed.set('refresh'))
    throw new UsageError('release: --rehearse needs --refresh')
  // The channel stores these limits. Without one they would be lost, and all machines would later update at once.
  const limit = ['waves', 'from'].find(flag => parsed.text(flag) !== undefined)
  if (limit !== undefined && parsed.set('no-channel'))
    throw new UsageError(
      `release: --${limit} has no effect with --no-channel`,
      'give it to `orlop channel NAME --add VERSION`',
    )
}

async function plan(parsed: Arguments, context: CliContext): Promise<Plan> {
  checkUsage(parsed)
  checkNotes((await notesOf(parsed, context)) ?? '')
  const offer = offerOf(parsed)
  const publisher = await readPublisher(parsed, context)
  const [given, isRefresh] = [parsed.text('version'), parsed.set('refresh')]
  const isTrial = publisher?.keyring.root.isForDevelopment !== false && given === undefined && !isRefresh
  const version = given ?? (isTrial || isRefresh ? undefined : await ownVersion(context.root))
  const channel = parsed.set('no-channel') ? undefined : parsed.text('channel')!
  // --refresh signs the channel whatever else is wrong, so only a dry run looks for mistakes this early.
  if (parsed.set('dry-run')) await checkAhead(publisher, version, parsed, context)
  const what = isTrial ? 'a trial release' : version === undefined ? 'a release' : `release ${version}`
  const variant = parsed.text('variant') === undefined ? '' : ` of the variant ${parsed.text('variant')}`
  const when = isRefresh ? ', if Debian or Node has fixes' : ''
  const place = placeName(parsed, context)
  const lines = [
    ...(publisher === undefined ? [newKeysLine(parsed)] : []),
    `This builds and signs ${what}${variant}${forArch(archOption(parsed))}${when}.`,
    channel === undefined
      ? `It goes to ${place}, and no channel offers it.`
      : `Channel ${channel} in ${place} then offers it: ${offerText(offer, Date.now())}.`,
    ...(isTrial && channel !== undefined
      ? [`Of the trial releases that no other channel offers, all but the newest ${TRIALS_KEPT} are deleted.`]
      : []),
  ]
  // A version never changes, and machines take what is published. A trial release on this computer is thrown away anyway.
  return { lines, asks: !isTrial || parsed.text('publish') !== undefined }
}

/** `checkAhead` finds the mistakes that need no build, passphrase or mirror. @throws UserError */
async function checkAhead(
  publisher: Publisher | undefined,
  version: string | undefined,
  parsed: Arguments,
  context: CliContext,
): Promise<void> {
  const known = [...(await readRecipes(context.root)).keys()]
  for (const name of await extensionsFor(parsed, context.root))
    if (!known.includes(name)) throw new UserError(`there is no extension ${name}`, suggest(name, known))
  if (publisher === undefined) return
  const survey = await Survey.take(publisher)
  checkExpiry(survey.keyring, Date.now())
  if (version === undefined) return
  checkAsked(publisher, survey, parsed.text('channel'), { add: [version] })
  if (!parsed.set('allow-older') && !survey.releases.some(({ release }) => release.version === version))
    checkNewest(version, survey.releases)
}

async function make(
  publisher: Publisher,
  { notes, isTrial, days }: { notes: string | undefined; isTrial: boolean; days: number },
  parsed: Arguments,
  context: CliContext,
): Promise<Refreshed> {
  const { root, progress, signal } = context
  const given = parsed.text('version')
  const options = {
    version: given === undefined ? undefined : checkVersion(given, '--version'),
    notes,
    channel: parsed.set('no-channel') ? undefined : parsed.text('channel'),
    trustsClock: parsed.set('trust-clock'),
    rollbackIndex: parsed.count('rollback-index', { min: 0, max: INDEX_MAX }),
    allowsOlder: parsed.set('allow-older'),
  }
  const variant = parsed.text('variant')
  const extensions = await extensionsFor(parsed, root)
  const where = { root, arch: publisher.arch, progress, signal, cache: await Cache.open() }
  const quick = publisher.keyring.root.isForDevelopment
  let owner: ReturnType<typeof ownerOf> | undefined
  const build = async (version: string, lock?: Lock) => {
    owner ??= ownerOf(parsed)
    const findings = lock && new Findings()
    const common = { ...where, version, lock, tolerate: findings?.tolerate, keys: keyFolders(parsed).folder }
    const parts = await buildSlot({ ...common, owner: await owner, variant, quick })
    const made = await makeExtensions(extensions, common)
    for (const { what, why } of findings?.warnings() ?? []) noteOnce(progress)(`${what}: ${why}`)
    return { ...parts, extensions: made }
  }
  const use = { ...where, variant, extensions }
  if (parsed.set('refresh'))
    return await refresh(publisher, { wish: options, days, rehearses: parsed.set('rehearse'), build }, use)
  const own = await ownVersion(root)
  const version = isTrial
    ? trialVersion(trialBase(own, await versionsIn(publisher)), Date.now())
    : checkVersion(given ?? own, '--version')
  const planned = await planRelease(publisher, { ...options, version })
  if (!isTrial && !options.allowsOlder && planned.existing === undefined) await checkNotBelow(publisher, use)
  return { release: await makeRelease(planned, await build(version), context), needsPerson: false }
}

/**
 * Lists the extensions to ship with the release, so that an update finds them. A variant with other packages than the
 * default image gets none, because they are built for that.
 */
async function extensionsFor(parsed: Arguments, root: string): Promise<string[]> {
  const named = parsed.all('extension')
  const id = parsed.text('variant')
  const fits = id === undefined || takesExtensions(await readVariant(root, id, archOption(parsed)))
  if (named.length > 0 && (!fits || parsed.set('no-extensions')))
    throw new UsageError(
      'release: --extension cannot be used with --no-extensions, or with a --variant that drops something or adds packages',
    )
  if (!fits || parsed.set('no-extensions')) return []
  return named.length > 0 ? named : [...(await readRecipes(root)).keys()]
}

async function offerRelease(
  publisher: Publisher,
  version: string,
  { offer, isTrial }: { offer: ReturnType<typeof offerOf>; isTrial: boolean },
  parsed: Arguments,
  context: CliContext,
): Promise<void> {
  const { out, keyring, destination } = publisher
  const name = parsed.text('channel')!
  const old = isTrial ? await unusedTrials(publisher, name, version) : []
  const channels = await publishChannels(publisher, name, { ...offer, version, add: [version], remove: old })
  for (const gone of old) await rm(join(out, releaseFolder(gone, publisher.arch)), { recursive: true })
  if (parsed.set('json')) return
  for (const channel of channels) showChannel(channel, publisher, parsed, context)
  if (destination !== undefined) return
  if (keyring.root.isForDevelopment) context.print('  npm run orlop -- push core-01')
  else
    context.print(
      `To publish it: npm run orlop -- channel ${name}${archWords(publisher.arch)} --publish HOST:FOLDER`,
    )
}

function notesOf(parsed: Arguments, context: CliContext): Promise<string | undefined> {
  if (!notesRead.has(parsed)) notesRead.set(parsed, readNotes(parsed, context))
  return notesRead.get(parsed)!
}

async function readNotes(parsed: Arguments, { progress }: CliContext): Promise<string | undefined> {
  const [text, file] = [parsed.text('notes'), parsed.text('notes-file')]
  if (file !== undefined && text !== undefined)
    throw new UsageError('release: --notes cannot be used with --notes-file', 'give one of them')
  // A file in UTF-16 takes two bytes for a letter.
  if (file !== undefined) return (await readText(file, { bytesMax: 2 * NOTES_BYTES_MAX })).trimEnd()
  if (text !== undefined && /\.\w+$/.test(text) && existsSync(text))
    progress.note(`--notes uses '${text}' as the text; to read that file, use --notes-file`)
  return text
}

async function versionsIn(publisher: Publisher): Promise<string[]> {
  return (await Survey.take(publisher)).releases.map(({ release }) => release.version)
}

async function ownVersion(root: string): Promise<string> {
  return defaultImageVersion(
    parseStrict(await readData(root, 'package.json'), 'package.json').text('version'),
  )
}
