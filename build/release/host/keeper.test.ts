import { mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { beginKeys, changeKeys, closeAnew, openKeys, signDraft } from './keeper.ts'
import { Keyring, keysFolder } from './keyring.ts'
import { Passphrases } from './passphrase.ts'

const folder = await mkdtemp(join(tmpdir(), 'orlop keys '))
t.teardown(() => rm(folder, { recursive: true, force: true }))
const given = (text: string) => new Passphrases({ text, source: 'ORLOP_PASSPHRASE' }, undefined)
const right = given('correct horse battery')
const days = 700
const rolesOf = (keyring: Keyring) =>
  Object.fromEntries(
    Object.entries(keyring.text.roles).map(([role, { keyids }]) => [
      role,
      keyids.map(id => keyring.nameOf(id)),
    ]),
  )

t.test('where keys are', async t => {
  t.equal(keysFolder({ ORLOP_KEYS: '/k', XDG_CONFIG_HOME: '/x' }), '/k')
  t.equal(keysFolder({ XDG_CONFIG_HOME: '/x' }), '/x/orlop/keys')
  t.match(keysFolder({}), /\/\.config\/orlop\/keys$/)
})

t.test('whoever has no keys gets some for development, the same ones each time', async t => {
  const place = join(folder, 'development')
  const [one, two] = await Promise.all([openKeys(place), openKeys(place)])
  t.ok(one.root.isForDevelopment)
  t.strictSame(one.newest.bytes, two.newest.bytes, 'of two that begin at once')
  t.strictSame((await openKeys(place)).newest.bytes, one.newest.bytes)
  t.strictSame(await readdir(place), ['development'], 'nothing is left beside them')
  const signers = await one.signers(one.root.roles.release, 'x', new Passphrases(undefined, undefined))
  t.equal(signers.length, 1, 'without a passphrase')
})

t.test('a life of keys', async t => {
  const place = join(folder, 'own')
  const first = await beginKeys(place, { rootKeys: 3, threshold: 2, days }, right)
  t.strictSame(rolesOf(first), {
    root: ['root-1', 'root-2', 'root-3'],
    release: ['release-1'],
    channel: ['channel-1'],
  })
  t.notOk(first.root.isForDevelopment)
  for (const name of await readdir(join(place, 'private'))) {
    t.equal((await stat(join(place, 'private', name))).mode & 0o777, 0o600, name)
    t.notMatch(await readFile(join(place, 'private', name), 'utf8'), /plain/)
  }
  await t.rejects(beginKeys(place, { rootKeys: 1, threshold: 1, days }, right), {
    message: /has keys already/,
  })

  await t.test('a stolen key is replaced', async t => {
    const { missing, added, keyring } = await changeKeys(
      first,
      { add: ['release'], remove: ['release-1'], days },
      right,
    )
    t.strictSame([missing, added], [0, ['release-2']])
    t.equal(keyring.root.version, 2)
    t.strictSame(rolesOf(keyring).release, ['release-2'])
  })

  await t.test('root keys apart: a change waits for the second signature', async t => {
    const away = join(folder, 'usb')
    await rename(join(place, 'private'), away)
    const none = (await Keyring.read(place))!
    await t.rejects(changeKeys(none, { days }, right), { message: /has no private root key/, hint: /--with/ })
    const { mkdir } = await import('node:fs/promises')
    const [one, two] = [join(folder, 'one'), join(folder, 'two')]
    for (const [to, name] of [
      [one, 'root-1.key'],
      [two, 'root-3.key'],
    ] as const) {
      await mkdir(to)
      await rename(join(away, name), join(to, name))
    }
    const mine = (await Keyring.read(place, [one]))!
    const begun = await changeKeys(mine, { add: ['channel'], days }, right)
    t.equal(begun.missing, 1)
    t.equal(begun.keyring.root.version, 2, 'the old root counts')
    await t.rejects(changeKeys(mine, { days }, right), { message: /next\.json waits for signatures/ })
    t.equal((await signDraft(mine, right)).missing, 1, 'the same key again does not help')
    const done = await signDraft((await Keyring.read(place, [two]))!, right)
    t.equal(done.missing, 0)
    t.equal(done.keyring.root.version, 3)
    t.strictSame(rolesOf(done.keyring).channel, ['channel-1', 'channel-2'])
    await t.rejects(signDraft(done.keyring, right), { message: 'no root waits for signatures' })
  })
})

t.test('one root key cannot lower a threshold of two', async t => {
  const place = join(folder, 'lowered')
  await beginKeys(place, { rootKeys: 2, threshold: 2, days }, right)
  await rm(join(place, 'private/root-2.key'))
  const { missing } = await changeKeys((await Keyring.read(place))!, { threshold: 1, days }, right)
  t.equal(missing, 1)
  t.strictSame((await readdir(join(place, 'root'))).sort(), ['1.json', 'next.json'])
})

t.test('mistakes are refused, and nothing changes', async t => {
  const place = join(folder, 'mistakes')
  const keyring = await beginKeys(place, { rootKeys: 2, threshold: 2, days }, right)
  const files = await readdir(join(place, 'private'))
  await t.rejects(changeKeys(keyring, { remove: ['release-1'], days }, right), {
    message: '0 keys would be left for release, and 1 have to sign',
  })
  await t.rejects(changeKeys(keyring, { remove: ['root-2'], days }, right), {
    message: /1 keys would be left for root/,
  })
  await t.rejects(changeKeys(keyring, { remove: ['release-9'], days }, right), {
    message: 'no key is called release-9',
  })
  await t.rejects(changeKeys(keyring, { add: ['release'], days }, given('wrong passphrase')), {
    message: /^the passphrase in ORLOP_PASSPHRASE does not open .*root-1\.key$/,
  })
  await t.rejects(changeKeys(keyring, { add: ['release'], days }, new Passphrases(undefined, undefined)), {
    message: /root-1\.key is protected by a passphrase/,
  })
  t.strictSame(await readdir(join(place, 'private')), files)
  t.strictSame(await readdir(join(place, 'root')), ['1.json'])
  await t.rejects(beginKeys(join(folder, 'x'), { rootKeys: 1, threshold: 2, days }, right), {
    hint: /--threshold/,
  })
  await t.rejects(beginKeys(join(folder, 'x'), { rootKeys: 1, threshold: 1, days }, given('short')), {
    message: 'ORLOP_PASSPHRASE must have at least 8 characters',
  })
  await writeFile(join(place, 'root/2.json'), await readFile(join(place, 'root/1.json')))
  await t.rejects(Keyring.read(place), { message: /2\.json has version 1; expected 2/ })
})

t.test('a person types passphrases', async t => {
  const place = join(folder, 'typed')
  const answers = ['my new passphrase', 'my new passphrase', 'wrong', 'my new passphrase']
  const questions: string[] = []
  const asked = () =>
    new Passphrases(undefined, async question => {
      questions.push(question)
      return answers.shift()!
    })
  const keyring = await beginKeys(place, { rootKeys: 1, threshold: 1, days }, asked())
  const typed = asked()
  await keyring.signers(keyring.root.roles.release, 'release 1', typed)
  await keyring.signers(keyring.root.roles.channel, 'channel a', typed)
  t.strictSame(questions, [
    'New passphrase for the keys: ',
    'Repeat the passphrase: ',
    'Passphrase of release-1: ',
    'Passphrase of release-1: ',
  ])
  answers.push('one', 'two different', 'other')
  await t.rejects(beginKeys(join(folder, 'y'), { rootKeys: 1, threshold: 1, days }, asked()), {
    message: /8 characters/,
  })
  const other = given('another passphrase')
  t.strictSame(await closeAnew(keyring, ['channel-1'], { old: given('my new passphrase'), new: other }), [
    'channel-1',
  ])
  const after = (await Keyring.read(place))!
  t.equal((await after.signers(after.root.roles.channel, 'x', other)).length, 1)
  await t.rejects(after.signers(after.root.roles.release, 'x', other), { message: /does not open/ })
})

t.test('private keys without their roots do not lead to development keys', async t => {
  const place = t.testdir({ private: { 'release-1.key': 'key' } })
  await t.rejects(openKeys(place), { name: 'UserError', message: /has private keys but no root document/ })
  t.strictSame(await readdir(place), ['private'])
})
