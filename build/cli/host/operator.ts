import { join, resolve } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { openKeys } from '../../release/host/keeper.ts'
import { keysFolder } from '../../release/host/keyring.ts'
import { askAt, Passphrases } from '../../release/host/passphrase.ts'
import type { Publisher } from '../../release/host/publish.ts'
import { Destination } from '../../release/host/rsync.ts'
import { DAY_MS } from '../../release/time.ts'
import type { Arguments, CliContext, Flag } from '../command.ts'

/** The warning comes early because root keys that are stored elsewhere take time to fetch. */
const WARN_DAYS = 90

/** Flags of all commands that sign. */
export const KEY_FLAGS: Record<string, Flag> = {
  keys: { type: 'string', value: 'DIR', help: 'your keys (default ORLOP_KEYS, else ~/.config/orlop/keys)' },
  with: {
    type: 'string',
    value: 'DIRS',
    isList: true,
    help: 'private keys elsewhere too, such as on a USB stick',
  },
  'passphrase-file': { type: 'string', value: 'FILE', help: 'instead of ORLOP_PASSPHRASE or of asking' },
}

/** The flag for the folder that machines and web servers get. */
export const OUT_FLAG: Flag = {
  type: 'string',
  value: 'DIR',
  help: 'the release folder (default out/releases)',
}

/** Flags of the commands that sign channels. */
export const PUBLISH_FLAGS: Record<string, Flag> = {
  publish: {
    type: 'string',
    value: '[HOST:]DIR',
    help: 'the folder that machines get: start from its channels, and copy the result there by rsync',
    check(place, flag) {
      if (/^(?!rsync:)[a-z0-9]+:\/\//i.test(place))
        throw new UserError(
          `${flag} takes a folder or HOST:FOLDER, not a URL`,
          'docs/releases.md has a way for buckets',
        )
    },
  },
  'trust-clock': {
    type: 'boolean',
    help: "sign by this host's clock, although the channel or the web server differ",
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
    context.progress.note(
      'These are keys for development. `npm run orlop -- keys init` makes yours, before machines matter.',
    )
  const left = Math.floor((Date.parse(keyring.root.expires) - Date.now()) / DAY_MS)
  if (left >= 0 && left < WARN_DAYS)
    context.progress.note(
      `The list of keys expires in ${left} days, and updates with it: \`npm run orlop -- keys renew\`.`,
    )
  const place = parsed.text('publish')
  return {
    out: releasesFolder(parsed, context),
    keyring,
    passphrases: await findPassphrases(parsed),
    destination: place === undefined ? undefined : new Destination(place, context.signal),
    note: line => context.progress.note(line),
  }
}
