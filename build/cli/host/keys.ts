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

/** `orlop keys`. */
export const keysCommand: Command = {
  name: 'keys',
  summary: 'make, list and change the keys that sign releases',
  usage:
    '[show | init | secure-boot | add ROLE | rotate KEY|ROLE | revoke KEY | renew | sign | passphrase [KEY]...]',
  flags: {
    ...KEY_FLAGS,
    'root-keys': {
      type: 'string',
      value: 'N',
      help: 'init: keys that say who may sign',
      default: '3',
      actions: ['init'],
    },
    threshold: {
      type: 'string',
      value: 'N',
      help: 'so many of them together (default 2, or as it was)',
      actions: NEW_ROOT,
    },
    days: {
      type: 'string',
      value: 'N',
      help: 'how long the new root document is good',
      default: '730',
      actions: NEW_ROOT,
    },
    json: { type: 'boolean', help: 'the answer as JSON' },
  },
  operands: { min: 0, max: 33 },
  get actions() {
    return Object.keys(ACTIONS)
  },
  defaultAction: 'show',
  examples: [
    [
      'npm run orlop -- keys init',
      'once, before the first release: three root keys, one for releases, one for channels',
    ],
    ['npm run orlop -- keys show', 'who may sign until when, and which private keys are here'],
    [
      'npm run orlop -- keys rotate release-1',
      'it was stolen: a new key in its place; machines follow by themselves',
    ],
    ['npm run orlop -- keys add channel', 'one more, such as for another host that signs channels'],
    [
      'npm run orlop -- keys sign --with /media/usb',
      'a second person adds the signature that a change waits for',
    ],
    [
      'npm run orlop -- keys secure-boot',
      'keys by which firmware starts your images and nothing else; see `orlop build --secure-boot`',
    ],
    ['npm run orlop -- keys renew', 'the same keys for two more years'],
    ['npm run orlop -- keys passphrase channel-1', 'another passphrase, before that key goes to CI'],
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
    expectWords(words, 0, 'show')
    const { folder } = keyFolders(parsed)
    const development = join(folder, FOLDERS.development)
    const keyring = (await openOwn(parsed)) ?? (await Keyring.read(development))
    if (keyring === undefined)
      throw new UserError(`${folder} has no keys`, 'make them with `npm run orlop -- keys init`')
    await show(keyring, parsed, context)
  },

  async init(words, parsed, context) {
    expectWords(words, 0, 'init')
    const { folder } = keyFolders(parsed)
    const rootKeys = parsed.count('root-keys', KEYS)!
    const threshold = parsed.count('threshold', KEYS) ?? Math.min(2, rootKeys)
    const days = parsed.count('days', DAYS)!
    const keyring = await beginKeys(folder, { rootKeys, threshold, days }, await findPassphrases(parsed))
    await show(keyring, parsed, context)
    if (parsed.set('json')) return
    for (const line of [
      '',
      'Images built from now on take releases signed by these keys, and no others. Next:',
      `  copy ${join(folder, FOLDERS.private)} to two places that do not burn together`,
      `  keep the root keys offline, apart from each other: ${threshold} of them are needed only to change this list`,
      '  npm run orlop -- release --version 1.0.0',
    ])
      context.print(line)
  },

  async add(words, parsed, context) {
    if (words.length === 0 || !words.every(isRole))
      throw new UsageError(
        'orlop keys add: name what the new key is to sign',
        `one of ${ROLE_NAMES.join(', ')}`,
      )
    await change({ add: words }, parsed, context)
  },

  async rotate(words, parsed, context) {
    if (words.length === 0) throw new UsageError('orlop keys rotate: name a key, or all of a role')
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
    if (words.length === 0) throw new UsageError('orlop keys revoke: name a key')
    await change({ remove: words }, parsed, context)
  },

  async 'secure-boot'(words, parsed, context) {
    if (words.length > 1)
      throw new UsageError('orlop keys secure-boot: give one name at most', 'quote it when it has blanks')
    const folder = join(keyFolders(parsed).folder, SECURE_BOOT)
    await makeOwner(folder, words[0] ?? 'Orlop', await findPassphrases(parsed))
    if (parsed.set('json')) {
      context.print(JSON.stringify({ folder }))
      return
    }
    for (const line of [
      `Keys for Secure Boot are in ${folder}. Next:`,
      `  npm run orlop -- build --secure-boot ${folder}`,
      '  sudo enroll-secure-boot        on each machine that runs it: its firmware then starts nothing else',
      `  copy the folder to a place that does not burn with this one: without db.key nobody can sign an update`,
    ])
      context.print(line)
  },

  async renew(words, parsed, context) {
    expectWords(words, 0, 'renew')
    await change({}, parsed, context)
  },

  async sign(words, parsed, context) {
    expectWords(words, 0, 'sign')
    const keyring = await demandOwn(parsed)
    const draft = await readDraft(keyring.folder)
    if (draft !== undefined) {
      context.progress.note(`Root ${draft.root.version} says, when you sign it:`)
      for (const line of describeChange(keyring.text, textOf(draft.bytes))) context.progress.note(`  ${line}`)
    }
    report(await signDraft(keyring, await findPassphrases(parsed)), parsed, context)
  },

  async passphrase(words, parsed, context) {
    const old = await findPassphrases(parsed)
    const next = process.env.ORLOP_NEW_PASSPHRASE
    const fresh = next ? new Passphrases({ text: next, source: 'ORLOP_NEW_PASSPHRASE' }, undefined) : old
    const names = await closeAnew(await demandOwn(parsed), words, { old, new: fresh })
    context.print(parsed.set('json') ? JSON.stringify({ changed: names }) : `${names.join(', ')}: changed`)
  },
}

async function change(wish: Omit<Wish, 'days'>, parsed: Arguments, context: CliContext): Promise<void> {
  const threshold = parsed.count('threshold', KEYS)
  const days = parsed.count('days', DAYS)!
  const keyring = await demandOwn(parsed)
  report(
    await changeKeys(keyring, { ...wish, threshold, days }, await findPassphrases(parsed)),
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
    context.print(`root ${version} waits in ${draft} for ${missing} more signature${missing > 1 ? 's' : ''}:`)
    context.print('  npm run orlop -- keys sign --with FOLDER-OF-ANOTHER-ROOT-KEY')
    return
  }
  context.print(`root ${version} is signed. Machines follow when it is published, with every channel:`)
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
  context.print(`${folder}: root ${version}, good until ${expires.slice(0, 10)}`)
  for (const { name, signs, isHere, id } of keys) {
    const what = signs.join(', ').replace('root', `root (${threshold} together)`)
    context.print(
      `  ${name.padEnd(12)} ${id.slice(0, 8)}  signs ${what.padEnd(18)} ${isHere ? 'here' : 'elsewhere'}`,
    )
  }
  if (draft !== undefined)
    context.print(`root ${draft.root.version} waits for signatures: \`npm run orlop -- keys sign\``)
  if (isForDevelopment)
    context.print('For development only. `npm run orlop -- keys init` makes yours, before machines matter.')
}

async function openOwn(parsed: Arguments): Promise<Keyring | undefined> {
  const { folder, others } = keyFolders(parsed)
  return await Keyring.read(folder, others)
}

async function demandOwn(parsed: Arguments): Promise<Keyring> {
  const keyring = await openOwn(parsed)
  if (keyring !== undefined) return keyring
  throw new UserError(
    `${keyFolders(parsed).folder} has no keys of yours`,
    'make them with `npm run orlop -- keys init`',
  )
}

function isRole(word: string): word is RoleName {
  return (ROLE_NAMES as readonly string[]).includes(word)
}

function expectWords(words: readonly string[], count: number, action: string): void {
  if (words.length !== count) throw new UsageError(`orlop keys ${action} takes no further words`)
}
