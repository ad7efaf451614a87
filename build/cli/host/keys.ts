import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { ROLE_NAMES, type RoleName } from '../../../update-engine/release/root.ts'
import {
  beginKeys,
  changeKeys,
  closeAnew,
  type Outcome,
  signDraft,
  type Wish,
} from '../../release/host/keeper.ts'
import { DRAFT, FOLDERS, Keyring, readDraft, textOf } from '../../release/host/keyring.ts'
import { Passphrases } from '../../release/host/passphrase.ts'
import { describeChange, findKey } from '../../release/roots.ts'
import { makeOwner } from '../../secure-boot/host/keys.ts'
import { type Arguments, type CliContext, type Command, UsageError } from '../command.ts'
import { findPassphrases, KEY_FLAGS, keyFolders } from './operator.ts'

/** The subfolder of the key folder that holds the firmware keys. */
const SECURE_BOOT = 'secure-boot'
const DAYS = { min: 1, max: 3650 }
const KEYS = { min: 1, max: 16 }
/** The actions that write a new root document. */
const NEW_ROOT = ['init', 'add', 'rotate', 'revoke', 'renew']

export const keysCommand: Command = {
  name: 'keys',
  summary: 'create, list and rotate the keys that sign releases',
  usage:
    '[show | init | secure-boot | add ROLE | rotate KEY|ROLE | revoke KEY | renew | sign | passphrase [KEY]...]',
  flags: {
    ...KEY_FLAGS,
    'root-keys': {
      type: 'string',
      value: 'N',
      help: 'init: number of root keys, which authorize the other keys',
      default: '3',
      actions: ['init'],
    },
    threshold: {
      type: 'string',
      value: 'N',
      help: 'root signatures needed to change the keys (default: 2, or unchanged)',
      actions: NEW_ROOT,
    },
    days: {
      type: 'string',
      value: 'N',
      help: 'days until the new root document expires',
      default: '730',
      actions: NEW_ROOT,
    },
    json: { type: 'boolean', help: 'print the result as JSON' },
  },
  operands: { min: 0, max: 33 },
  get actions() {
    return Object.keys(ACTIONS)
  },
  defaultAction: 'show',
  examples: [
    [
      'npm run orlop -- keys init',
      'creates three root keys, a release key and a channel key; run it before the first release',
    ],
    ['npm run orlop -- keys show', 'lists the keys, their expiry, and which private keys are on this host'],
    [
      'npm run orlop -- keys rotate release-1',
      'replaces a stolen key; machines switch to the new one automatically',
    ],
    [
      'npm run orlop -- keys revoke channel-2',
      'withdraws a key that is no longer needed, and makes no new one',
    ],
    ['npm run orlop -- keys add channel', 'adds a channel key, for example for another host'],
    ['npm run orlop -- keys sign --with /media/usb', 'adds a second root signature to a pending change'],
    [
      'npm run orlop -- keys secure-boot',
      'creates your own Secure Boot keys; see `orlop build --secure-boot DIR`',
    ],
    ['npm run orlop -- keys renew', 'extends the same keys by two years'],
    [
      'npm run orlop -- keys passphrase channel-1',
      'changes the passphrase of one key, for example before it goes to CI',
    ],
  ],
  async run(parsed, context) {
    const [name = 'show', ...words] = parsed.operands
    await ACTIONS[name]!(words, parsed, context)
    return 0
  },
}

type Action = (words: string[], parsed: Arguments, context: CliContext) => Promise<void>

const ACTIONS: Readonly<Record<string, Action>> = {
  async show(words, parsed, context) {
    expectNoOperands(words, 'show')
    const { folder } = keyFolders(parsed)
    const development = join(folder, FOLDERS.development)
    const keyring = (await openOwn(parsed)) ?? (await Keyring.read(development))
    if (keyring === undefined)
      throw new UserError(`${folder} has no keys`, 'create them with `npm run orlop -- keys init`')
    await show(keyring, parsed, context)
  },

  async init(words, parsed, context) {
    expectNoOperands(words, 'init')
    const { folder } = keyFolders(parsed)
    const rootKeys = parsed.count('root-keys', KEYS)!
    const threshold = parsed.count('threshold', KEYS) ?? Math.min(2, rootKeys)
    const days = parsed.count('days', DAYS)!
    const keyring = await beginKeys(folder, { rootKeys, threshold, days }, await findPassphrases(parsed))
    await show(keyring, parsed, context)
    if (parsed.set('json')) return
    for (const line of [
      '',
      'Images built from now on accept only releases signed by these keys. Next:',
      `  back up ${join(folder, FOLDERS.private)} in two separate locations`,
      `  keep the root keys offline, apart from each other: ${threshold} of them are needed only to change this list`,
      '  npm run orlop -- release --version 1.0.0',
    ])
      context.print(line)
  },

  async add(words, parsed, context) {
    if (words.length === 0 || !words.every(isRole))
      throw new UsageError('keys add: name the role of the new key', `one of ${ROLE_NAMES.join(', ')}`)
    await change({ add: words }, parsed, context)
  },

  async rotate(words, parsed, context) {
    if (words.length === 0) throw new UsageError('keys rotate: name a key or a role')
    const { text } = await demandOwn(parsed)
    const add: RoleName[] = []
    const remove: string[] = []
    for (const word of words) {
      const ids = isRole(word) ? text.roles[word].keyids : [findKey(text, word)]
      for (const id of ids) {
        remove.push(id)
        add.push(...ROLE_NAMES.filter(role => text.roles[role].keyids.includes(id)))
      }
    }
    await change({ add, remove }, parsed, context)
  },

  async revoke(words, parsed, context) {
    if (words.length === 0) throw new UsageError('keys revoke: name a key')
    await change({ remove: words }, parsed, context)
  },

  async 'secure-boot'(words, parsed, context) {
    if (words.length > 1)
      throw new UsageError('keys secure-boot: give at most one name', 'quote it if it contains spaces')
    const folder = join(keyFolders(parsed).folder, SECURE_BOOT)
    await makeOwner(folder, words[0] ?? 'Orlop', await findPassphrases(parsed))
    if (parsed.set('json')) {
      context.print(JSON.stringify({ folder }))
      return
    }
    for (const line of [
      `Keys for Secure Boot are in ${folder}. Next:`,
      `  npm run orlop -- build --secure-boot ${folder}`,
      '  sudo enroll-secure-boot        on each machine; its firmware then boots only your images',
      '  back up the folder in another location: updates cannot be signed without db.key',
    ])
      context.print(line)
  },

  async renew(words, parsed, context) {
    expectNoOperands(words, 'renew')
    await change({}, parsed, context)
  },

  async sign(words, parsed, context) {
    expectNoOperands(words, 'sign')
    const keyring = await demandOwn(parsed)
    const draft = await readDraft(keyring.folder)
    if (draft !== undefined) {
      context.progress.note(`You are signing root ${draft.root.version}:`)
      for (const line of describeChange(keyring.text, textOf(draft.bytes))) context.progress.note(`  ${line}`)
    }
    report(await signDraft(keyring, await findPassphrases(parsed)), parsed, context)
  },

  async passphrase(words, parsed, context) {
    const old = await findPassphrases(parsed)
    const next = process.env.ORLOP_NEW_PASSPHRASE
    const fresh = next ? new Passphrases({ text: next, source: 'ORLOP_NEW_PASSPHRASE' }, undefined) : old
    const names = await closeAnew(await demandOwn(parsed), words, { old, new: fresh })
    context.print(
      parsed.set('json') ? JSON.stringify({ changed: names }) : `${names.join(', ')}: passphrase changed`,
    )
  },
}

async function change(options: Omit<Wish, 'days'>, parsed: Arguments, context: CliContext): Promise<void> {
  const threshold = parsed.count('threshold', KEYS)
  const days = parsed.count('days', DAYS)!
  const keyring = await demandOwn(parsed)
  report(
    await changeKeys(keyring, { ...options, threshold, days }, await findPassphrases(parsed)),
    parsed,
    context,
  )
}

function report({ keyring, version, added, missing }: Outcome, parsed: Arguments, context: CliContext): void {
  if (parsed.set('json')) {
    context.print(JSON.stringify({ version, added, missing }))
    return
  }
  for (const name of added) context.print(`new key ${name} in ${join(keyring.folder, FOLDERS.private)}`)
  if (missing > 0) {
    const draft = join(keyring.folder, FOLDERS.root, DRAFT)
    context.print(`root ${version} in ${draft} needs ${missing} more signature${missing > 1 ? 's' : ''}:`)
    context.print('  npm run orlop -- keys sign --with FOLDER-OF-ANOTHER-ROOT-KEY')
    return
  }
  context.print(`root ${version} is signed. Machines accept it once you publish it with all channels:`)
  context.print('  npm run orlop -- channel --all --publish HOST:FOLDER')
}

async function show(keyring: Keyring, parsed: Arguments, context: CliContext): Promise<void> {
  const { folder, root, text } = keyring
  const draft = await readDraft(folder)
  const keys = Object.keys(text.keys).map(id => ({
    name: keyring.nameOf(id),
    id,
    signs: ROLE_NAMES.filter(role => text.roles[role].keyids.includes(id)),
    isHere: keyring.keys.has(id),
  }))
  const { version, expires, isForDevelopment } = root
  const { threshold } = root.roles.root
  if (parsed.set('json')) {
    const waiting = draft === undefined ? {} : { waiting: draft.root.version }
    context.print(JSON.stringify({ folder, version, expires, threshold, isForDevelopment, keys, ...waiting }))
    return
  }
  context.print(`${folder}: root ${version}, expires on ${expires.slice(0, 10)}`)
  for (const { name, signs, isHere, id } of keys) {
    const what = signs.join(', ').replace('root', `root (threshold ${threshold})`)
    context.print(
      `  ${name.padEnd(12)} ${id.slice(0, 8)}  signs ${what.padEnd(18)} ${isHere ? 'here' : 'elsewhere'}`,
    )
  }
  if (draft !== undefined)
    context.print(`root ${draft.root.version} waits for signatures: \`npm run orlop -- keys sign\``)
  if (isForDevelopment)
    context.print('These are development keys. For production, run `npm run orlop -- keys init`.')
}

async function openOwn(parsed: Arguments): Promise<Keyring | undefined> {
  const { folder, others } = keyFolders(parsed)
  return await Keyring.read(folder, others)
}

async function demandOwn(parsed: Arguments): Promise<Keyring> {
  const keyring = await openOwn(parsed)
  if (keyring !== undefined) return keyring
  throw new UserError(
    `${keyFolders(parsed).folder} has no production keys`,
    'create them with `npm run orlop -- keys init`',
  )
}

function isRole(word: string): word is RoleName {
  return (ROLE_NAMES as readonly string[]).includes(word)
}

function expectNoOperands(words: readonly string[], action: string): void {
  if (words.length > 0) throw new UsageError(`keys ${action} takes no arguments`)
}
