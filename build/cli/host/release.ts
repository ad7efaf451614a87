import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { archWords } from '#lib/architecture.ts'
import { readText } from '#lib/host/text.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { checkVersion } from '../../../update-engine/release/version.ts'
import { Cache } from '../../cache/host/cache.ts'
import { readRecipes } from '../../deb/host/repository.ts'
import type { Lock } from '../../deb/lock.ts'
import { makeExtensions } from '../../extensions/host/build.ts'
import { readData } from '../../host/data.ts'
import { buildSlot } from '../../host/image.ts'
import { checkChannelName } from '../../release/host/folder.ts'
import { type Publisher, publishChannels, publishRelease } from '../../release/host/publish.ts'
import { makeRelease, planRelease } from '../../release/host/release.ts'
import { Survey } from '../../release/host/survey.ts'
import { unusedTrials } from '../../release/host/trials.ts'
import { NOTES_BYTES_MAX } from '../../release/notes.ts'
import { trialBase, trialVersion } from '../../release/trial.ts'
import { parseStrict } from '../../rootfs/strict.ts'
import { readVariant } from '../../variants/host/read.ts'
import { takesExtensions } from '../../variants/variant.ts'
import { type Arguments, type CliContext, type Command, UsageError } from '../command.ts'
import { formatBytes } from '../terminal.ts'
import { ARCH_FLAG, archOption } from './arch.ts'
import { OWNER_FLAGS, ownerOf, VARIANT_FLAG } from './build.ts'
import { OFFER_FLAGS, offerOf, showChannel } from './channel.ts'
import { KEY_FLAGS, keyFolders, OUT_FLAG, openPublisher, PUBLISH_FLAGS } from './operator.ts'
import { checkNotBelow, type Refreshed, refresh } from './refresh.ts'

const INDEX_MAX = 1_000_000

export const releaseCommand: Command = {
  name: 'release',
  summary: 'build a release that machines can update to, and offer it in a channel',
  usage:
    '[--version X.Y.Z] [--refresh] [--arch NAME] [--variant NAME] [--extension NAME]... [--channel NAME] [--publish HOST:DIR] [--waves LIST]',
  flags: {
    version: {
      type: 'string',
      value: 'X.Y.Z',
      help: 'version of the release (default: from package.json; with --refresh, the date)',
    },
    refresh: {
      type: 'boolean',
      help: "take Debian's and Node's newest fixes, and make a release only if the image changes",
    },
    rehearse: {
      type: 'boolean',
      help: 'with --refresh: offer it only if a virtual machine with the former release updates to it',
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
    'no-channel': { type: 'boolean', help: 'add it to no channel; do that later with `orlop channel --add`' },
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
  async run(parsed, context) {
    if (parsed.set('rehearse') && !parsed.set('refresh'))
      throw new UsageError('release: --rehearse needs --refresh')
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

async function make(
  publisher: Publisher,
  { notes, isTrial, days }: { notes: string | undefined; isTrial: boolean; days: number },
  parsed: Arguments,
  context: CliContext,
): Promise<Refreshed> {
  const { root, progress, signal } = context
  const given = parsed.text('version')
  const wish = {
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
    const common = { ...where, version, lock, keys: keyFolders(parsed).folder }
    const parts = await buildSlot({ ...common, owner: await owner, variant, quick })
    return { ...parts, extensions: await makeExtensions(extensions, common) }
  }
  const use = { ...where, variant, extensions }
  if (parsed.set('refresh'))
    return await refresh(publisher, { wish, days, rehearses: parsed.set('rehearse'), build }, use)
  const own = await ownVersion(root)
  const version = isTrial
    ? trialVersion(trialBase(own, await versionsIn(publisher)), Date.now())
    : checkVersion(given ?? own, '--version')
  const planned = await planRelease(publisher, { ...wish, version })
  if (!isTrial && !wish.allowsOlder && planned.existing === undefined) await checkNotBelow(publisher, use)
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

async function notesOf(parsed: Arguments, { progress }: CliContext): Promise<string | undefined> {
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
  return parseStrict(await readData(root, 'package.json'), 'package.json').text('version')
}
