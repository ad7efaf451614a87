// The readers of a build's inputs refuse a faulty file with one line that names it. input.test.ts runs the command.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { describeFailure } from '#lib/errors.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { readInputs } from '../../build/host/inputs.ts'
import { breakFile, type Wrong } from './lib/wrong.ts'

const checkout = t.testdirName
t.before(async () => {
  t.testdir()
  for (const name of ['image', 'kernel-config', 'package.json'])
    await cp(join(import.meta.dirname, '../..', name), join(checkout, name), { recursive: true })
})
const read = () =>
  readInputs(checkout)
    .then(() => readLock(checkout))
    .then(() => 'accepted', describeFailure)

const cases: [name: string, wrong: Wrong, pattern: RegExp][] = [
  [
    'an unknown key deep in the recipe',
    { file: 'image/recipe.json', edit: recipe => Object.assign(recipe.sizes, { swap: '1 GiB' }) },
    /image\/recipe\.json.*sizes.*swap|image\/recipe\.json.*swap/,
  ],
  [
    'a size that is none',
    { file: 'image/recipe.json', edit: recipe => Object.assign(recipe.sizes, { slot: 'big' }) },
    /image\/recipe\.json.*slot/,
  ],
  [
    'a recipe that is not JSON',
    { file: 'image/recipe.json', replace: text => text.slice(0, -9) },
    /image\/recipe\.json/,
  ],
  ['no recipe', { file: 'image/recipe.json', remove: true }, /image\/recipe\.json.*(missing|no such file)/],
  ['no lock', { file: 'image/packages.lock.json', remove: true }, /packages\.lock\.json.*orlop -- lock/],
  [
    'a lock that is cut short',
    { file: 'image/packages.lock.json', replace: text => text.slice(0, text.length >> 1) },
    /packages\.lock\.json/,
  ],
  [
    'a lock with a hash that is none',
    { file: 'image/packages.lock.json', edit: lock => Object.assign(lock.packages[0], { sha256: 'f00' }) },
    /packages\.lock\.json.*sha256/,
  ],
  ['no boot menu', { file: 'image/boot/grub.cfg', remove: true }, /image\/boot\/grub\.cfg is missing/],
]

for (const [name, wrong, pattern] of cases)
  t.test(name, async t => {
    await breakFile(t, checkout, wrong)
    const line = await read()
    t.match(line, pattern)
    t.notMatch(line, /\n/)
  })

t.test('with nothing wrong all are accepted', async t => t.equal(await read(), 'accepted'))
