import { join, resolve } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { openKeys } from '../../release/host/keeper.ts'
import { FOLDERS, Keyring, keysFolder } from '../../release/host/keyring.ts'
import { askAt, Passphrases } from '../../release/host/passphrase.ts'
import type { Publisher } from '../../release/host/publish.ts'
import { Destination } from '../../release/host/rsync.ts'
import { DAY_MS } from '../../release/time.ts'
import type { Arguments, CliContext, Flag } from '../command.ts'
import { archOption } from './arch.ts'

/** The warning comes early because root keys that are stored elsewhere take time to fetch. */
const WARN_DAYS = 90

export const KEY_FLAGS: Record<string, Flag> = {
  keys: {
    type: 'string',
    value: 'DIR',
    help: 'folder of signing keys (default: ORLOP_KEYS or ~/.config/orlop/keys)',
  },
  with: {
    type: 'string',
    value: 'DIRS',
    isList: true,
    help: 'more folders with private keys, such as a USB stick',
  },
  'passphrase-file': {
    type: 'string',
    value: 'FILE',
    help: 'read the passphrase from FILE, not from ORLOP_PASSPHRASE or a prompt',
  },
}

export const OUT_FLAG: Flag = {
  type: 'string',
  value: 'DIR',
  help: 'release folder (default: out/releases)',
}

export const PUBLISH_FLAGS: Record<string, Flag> = {
  publish: {
    type: 'string',
    value: '[HOST:]DIR',
    help: 'folder that machines download from: read its channels, and rsync the result to it',
    check(place, flag) {
      if (/^(?!rsync:)[a-z0-9]+:\/\//i.test(place))
        throw new UserError(
          `${flag} takes a folder or HOST:FOLDER, not a URL`,
          'for object storage, see docs/releases.md',
        )
    },
  },
  'trust-clock': {
    type: 'boolean',
    help: "sign with this host's time even if the channel or the web server disagrees",
  },
}

/** Returns the folder for releases: the one that the flag names, or the default. */
export function releasesFolder(parsed: Arguments, context: CliContext, flag = 'out'): string {
  const given = parsed.text(flag)
  return given === undefined ? join(context.out, 'releases') : resolve(given)
}

/** Folders of keys, as the command line names them. */
export function keyFolders(parsed: Arguments): { folder: string; others: string[] } {
  const others = parsed.text('with')?.split(',') ?? []
  return { folder: resolve(parsed.text('keys') ?? keysFolder()), others: others.map(path => resolve(path)) }
}

/** Gets passphrases from the source that the command line names, or by prompting at the terminal. */
export async function findPassphrases(parsed: Arguments): Promise<Passphrases> {
  const { stdin, stderr, env } = process
  const ask = stdin.isTTY ? askAt(stdin, stderr) : undefined
  return await Passphrases.find(parsed.text('passphrase-file'), env, ask)
}

/** The keys and the folder of a command that publishes. */
export async function openPublisher(parsed: Arguments, context: CliContext): Promise<Publisher> {
  const { folder, others } = keyFolders(parsed)
  const keyring = await openKeys(folder, others)
  if (keyring.root.isForDevelopment)
    context.progress.note('These are development keys. For production, run `npm run orlop -- keys init`.')
  const left = Math.floor((Date.parse(keyring.root.expires) - Date.now()) / DAY_MS)
  if (left >= 0 && left < WARN_DAYS)
    context.progress.note(
      `The root document expires in ${left} days, and updates stop then: run \`npm run orlop -- keys renew\`.`,
    )
  return {
    ...placesOf(parsed, context),
    keyring,
    passphrases: await findPassphrases(parsed),
    note: line => context.progress.note(line),
  }
}

/** `readPublisher` is for a plan: it makes no keys and reads no passphrase. It returns undefined if there are no keys. */
export async function readPublisher(parsed: Arguments, context: CliContext): Promise<Publisher | undefined> {
  const { folder, others } = keyFolders(parsed)
  const keyring =
    (await Keyring.read(folder, others)) ?? (await Keyring.read(join(folder, FOLDERS.development)))
  return (
    keyring && { ...placesOf(parsed, context), keyring, passphrases: new Passphrases(undefined, undefined) }
  )
}

/** `placeName` returns the folder whose channels count, for messages. */
export function placeName(parsed: Arguments, context: CliContext): string {
  return parsed.text('publish') ?? releasesFolder(parsed, context)
}

/** `newKeysLine` is the line of a plan for a host without keys. */
export function newKeysLine(parsed: Arguments): string {
  return `This creates development keys in ${keyFolders(parsed).folder}.`
}

function placesOf(parsed: Arguments, context: CliContext): Pick<Publisher, 'out' | 'arch' | 'destination'> {
  const place = parsed.text('publish')
  return {
    out: releasesFolder(parsed, context),
    arch: archOption(parsed),
    destination: place === undefined ? undefined : new Destination(place, context.signal),
  }
}
