// A build from a faulty repository makes no image, and prints one line that names the file and what to do.
// readers.test.ts has the mistakes that show without a build.

import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { ROOT, testImage } from '../vm/lib/image.ts'
import { NO_MIRROR, saysOneLine } from './lib/answer.ts'
import { copyCheckout, runOrlop } from './lib/checkout.ts'
import { temporaryFolder } from './lib/folder.ts'
import { breakFile, type Wrong } from './lib/wrong.ts'

t.setTimeout(FILE_TIMEOUT_MS)

// The valid inputs come from this user's cache, so that a build reaches the faulty one within seconds.
await testImage({ quick: true })
const checkout = await temporaryFolder(t, tmpdir(), 'orlop-input-')
await copyCheckout(ROOT, checkout)
const out = join(checkout, 'out')

const cases: [name: string, wrong: Wrong, pattern: RegExp][] = [
  [
    'an unknown key in the recipe',
    { file: 'image/recipe.json', edit: recipe => Object.assign(recipe, { colour: 'blue' }) },
    /image\/recipe\.json.*colour/,
  ],
  [
    'a slot that is too small',
    { file: 'image/recipe.json', edit: recipe => Object.assign(recipe.sizes, { slot: '48 MiB' }) },
    /slot.*MiB/,
  ],
  [
    'an unknown kernel module',
    { file: 'kernel-config/modules.json', replace: text => text.replace(/\be1000e\b/, 'e1000ee') },
    /kernel-config\/modules\.json.*e1000ee.*e1000e/,
  ],
  [
    'a required kernel option that the kernel lacks',
    { file: 'kernel-config/options.json', replace: text => text.replace(/\bOVERLAY_FS\b/, 'OVERLAY_FZ') },
    /CONFIG_OVERLAY_FZ must be .*OVERLAY_FS.*kernel-config\/options\.json/,
  ],
  [
    'a lock without one of its packages',
    { file: 'image/packages.lock.json', edit: lock => lock.packages.splice(3, 1) },
    /packages\.lock\.json/,
  ],
  [
    'a program that is not there',
    { file: 'image/programs.json', edit: programs => Object.assign(programs, { ghost: 'daemons/ghost.ts' }) },
    /ghost/,
  ],
]

for (const [name, wrong, pattern] of cases) {
  t.test(name, async t => {
    await breakFile(t, checkout, wrong)
    const said = await runOrlop({
      checkout,
      words: ['build', '--quick', '--quiet'],
      env: { ORLOP_OUT: out, ORLOP_DEBIAN_MIRROR: NO_MIRROR, ORLOP_DEBIAN_SECURITY_MIRROR: NO_MIRROR },
    })
    saysOneLine(t, said, pattern)
    t.strictSame(existsSync(out) ? await readdir(out) : [], [], 'nothing was made')
  })
}

t.test('with nothing wrong it builds', async t => {
  const said = await runOrlop({ checkout, words: ['build', '--quick', '--quiet'], env: { ORLOP_OUT: out } })
  t.match(said, { code: 0, stderr: '' })
  t.ok((await readdir(out)).some(name => name.endsWith('.raw')))
})
