import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { OFFER, startDebian } from '../../test/lib/deb/archive.ts'
import {
  ignoredFiles,
  LOCK,
  lockRecipes,
  readLock,
  readRecipes,
  refreshLock,
} from '../deb/host/repository.ts'
import { root as checkout } from '../place.ts'
import { readVariant } from '../variants/host/read.ts'
import { readInputs } from './inputs.ts'

function put(folder: string, path: string, content: string | Buffer | object): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true })
  writeFileSync(
    join(folder, path),
    typeof content === 'string' || Buffer.isBuffer(content) ? content : JSON.stringify(content),
  )
}

const adding = (...names: string[]) => ({ why: 'x', name: 'Lab', add: { packages: [{ why: 'x', names }] } })

/** Goes into a user's folder beside a checkout, and gives the place of the package in it. */
function goBeside(t: Test, folder: string): { own: string; root: string } {
  const own = join(folder, 'own')
  mkdirSync(own)
  process.chdir(own)
  t.teardown(() => process.chdir(checkout))
  return { own, root: join(own, 'node_modules/orlop') }
}

t.test('a wrong, new or misnamed variant does not stop the default image', async t => {
  const debian = await startDebian(t)
  const { root } = debian
  put(root, 'image/variants/lab.json', adding('extra'))
  const lab = await readVariant(root, 'lab')
  t.ok(await readLock(root))
  await t.rejects(readLock(root, { variant: lab }), {
    message: /does not match the packages that variant lab adds/,
  })
  await refreshLock(root, debian)
  put(root, 'image/variants/other.json', adding('box'))
  t.strictSame((await readLock(root, { variant: lab })).groups['variant lab'], ['extra'])

  put(root, 'image/variants/lab.json', '{\n"add": {},\n"add": {}\n}')
  for (const path of [
    'variants/My.json',
    'variants/README.md',
    'variants/lab/etc/a',
    'extensions/top.json.txt',
  ])
    put(root, `image/${path}`, '{}')
  t.ok(await readLock(root))
  t.strictSame(
    (await ignoredFiles(root)).map(line => line.split(/: rename|;/)[0]),
    [
      'image/variants/My.json is ignored',
      'variant lab is ignored: image/variants/lab.json: "add" is there twice (lines 2 and 3)',
      'image/extensions/top.json.txt is ignored',
    ],
  )
  await t.rejects(readVariant(root, 'My'), { hint: /^image\/variants\/My.json is ignored: rename/ })
  await t.rejects(refreshLock(root, debian), /there twice/, 'a new lock would lose its packages')
})

t.test('an installed package', async t => {
  const debian = await startDebian(t)
  const { own, root } = goBeside(t, dirname(debian.root))
  put(debian.root, 'image/variants/small.json', { why: 'x', name: 'Shipped' })
  cpSync(debian.root, root, { recursive: true })
  const shipped = readFileSync(join(root, LOCK), 'utf8')
  await refreshLock(root, debian)
  t.notOk(existsSync(join(own, LOCK)), 'an unchanged lock is not copied')

  put(own, 'image/variants/lab.json', adding('extra'))
  put(own, 'image/extensions/top.json', { summary: 'x', packages: ['extra'] })
  t.equal((await readVariant(root, 'small')).name, 'Shipped')
  put(own, 'image/variants/small.json', { why: 'x', name: 'Own' })
  t.equal((await readVariant(root, 'small')).name, 'Own')
  t.strictSame((await lockRecipes(root, debian)).groups['extension-top'], ['extra'])
  await debian.offer({ ...OFFER, lib: '2' })
  await refreshLock(root, debian)
  t.equal(readFileSync(join(root, LOCK), 'utf8'), shipped)
  const lock = await readLock(root, { variant: await readVariant(root, 'lab') })
  t.equal(lock.packages.find(({ name }) => name === 'lib')?.version, '2')
  put(own, 'image/packages.json', '{}')
  t.match((await ignoredFiles(root)).join('\n'), /^ignored in \S+: image\/packages.json; [^\n]+$/)

  const notes: string[] = []
  const note = (line: string): number => notes.push(line)
  put(root, LOCK, { ...JSON.parse(shipped), date: lock.date + 1 })
  t.strictSame(await readLock(root, { note }), lock)
  t.match(notes.splice(0).join('\n'), /has older packages than this version of Orlop came with/)

  const request = readFileSync(join(root, 'image/packages.json'), 'utf8')
  put(debian.root, 'image/packages.json', request.replace('"shell"', '"shell","box"'))
  const newer = (await refreshLock(debian.root, debian)).lock
  cpSync(debian.root, root, { recursive: true })
  await t.rejects(readLock(root), { message: `${join(own, LOCK)} was made for another version of Orlop` })
  t.strictSame(await readLock(root, { maySubstitute: true, note }), newer)
  t.match(notes.join('\n'), /another version of Orlop: using the lock that came with this one/)
})

t.test("the user's own numbers for accounts", async t => {
  const { own, root } = goBeside(t, t.testdir())
  for (const name of ['image', 'kernel-config', 'package.json'])
    cpSync(join(checkout, name), join(root, name), { recursive: true })
  const shipped = (await readInputs(root)).accounts.ids.users
  put(own, 'image/accounts.json', { ids: { users: { mine: 900 }, groups: {} } })
  t.strictSame((await readInputs(root)).accounts.ids.users, new Map([...shipped, ['mine', 900]]))
  put(own, 'image/accounts.json', { ids: { users: { core: 900 }, groups: {} } })
  await t.rejects(readInputs(root), { message: /Orlop gives core the number/ })
})

t.test("a variant's kernel arguments", async t => {
  const { own, root } = goBeside(t, t.testdir())
  for (const name of ['image', 'kernel-config', 'package.json'])
    cpSync(join(checkout, name), join(root, name), { recursive: true })
  const wordsWith = async (added: string) => {
    const [add, drop] = [added, 'quiet'].map(word => ({ cmdline: [{ why: 'x', names: [word] }] }))
    put(own, 'image/variants/lab.json', { why: 'x', name: 'Lab', add, drop })
    return (await readInputs(root, undefined, 'lab')).words
  }
  const usual = (await readInputs(root)).words.filter(word => word !== 'quiet')
  t.strictSame(await wordsWith('console=ttyS1,9600'), [...usual, 'console=ttyS1,9600'])
  await t.rejects(wordsWith('orlop.slot=a'), { message: /add\.cmdline.*must be kernel arguments/ })
})

t.test('all files as Windows saves them', async t => {
  const root = t.testdir()
  const paths = [
    ...['recipe.json', 'accounts.json', 'packages.json', 'packages.lock.json', 'variants/minimal.json'].map(
      name => `image/${name}`,
    ),
    ...['extensions/nfs.json', 'boot/grub.cfg'].map(name => `image/${name}`),
    ...['init', 'disk.sh', 'root.sh', 'encrypted.sh', 'state.sh'].map(name => `image/initrd/${name}`),
    ...['cmdline.json', 'modules.json', 'options.json', 'sysctl.conf'].map(name => `kernel-config/${name}`),
    'package.json',
  ]
  const read = async (from: string) => [
    await readInputs(from, undefined, 'minimal'),
    await readLock(from),
    (await readRecipes(from)).get('nfs'),
  ]
  for (const encoding of ['utf8', 'utf16le'] as const) {
    for (const path of paths)
      put(
        root,
        path,
        Buffer.from(`\ufeff${readFileSync(join(checkout, path), 'utf8').replaceAll('\n', '\r\n')}`, encoding),
      )
    t.equal(JSON.stringify(await read(root)), JSON.stringify(await read(checkout)), encoding)
  }
})
