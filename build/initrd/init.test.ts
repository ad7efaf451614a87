import { execFileSync } from 'node:child_process'
import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import t from 'tap'
import { treeBytes, VERITY_BLOCK } from '../../update-engine/slots/verity.ts'
import { readInit } from '../host/inputs.ts'

const INIT = await readInit(resolve(import.meta.dirname, '../..'))

/** A function of the script. */
function shellFunction(name: string): string {
  const found = new RegExp(`^${name}\\(\\) \\{.*?^\\}`, 'ms').exec(INIT)?.[0]
  if (found === undefined) throw new Error(`image/initrd/init has no function ${name}`)
  return found
}

const sh = (script: string): string => execFileSync('sh', ['-eu', '-c', script], { encoding: 'utf8' }).trim()

t.test('the size of a root with its hash tree is what the builder makes', async t => {
  for (const blocks of [1, 2, 128, 129, 128 * 128, 128 * 128 + 1, 41_234]) {
    const expected = blocks + treeBytes(blocks) / VERITY_BLOCK
    t.equal(sh(`${shellFunction('root_blocks')}\nroot_blocks ${blocks}`), String(expected), `${blocks}`)
  }
})

t.test('a root that did not come whole is told with what to do', async t => {
  const folder = t.testdir()
  const [image, verity] = [join(folder, 'root.img'), join(folder, 'root.verity')]
  const find = (commandLine: string): string =>
    sh(
      [
        `CMDLINE='${commandLine}'`,
        'fail() { echo "$*"; exit 0; }',
        shellFunction('root_blocks'),
        shellFunction('find_root_file').replaceAll('/root.', `${folder}/root.`),
        'find_root_file',
        'echo "$hash $salt $blocks"',
      ].join('\n'),
    )
  t.match(find('quiet'), /no root in this initrd: load orlop-VERSION\.initrd, all of it/)
  const blocks = 3000
  writeFileSync(verity, `aa bb ${blocks}\n`)
  t.match(
    find('quiet'),
    /incomplete, 0 of 11 MiB: give the machine more memory, or the kernel rootfstype=ramfs/,
  )
  const whole = blocks * VERITY_BLOCK + treeBytes(blocks)
  const isCut = /incomplete, \d+ of 11 MiB: was the initrd loaded to its end/
  writeFileSync(image, Buffer.alloc(whole - 1, 1))
  t.match(find('quiet rootfstype=ramfs'), isCut)
  // The kernel makes the file as long as it should be, and then finds no room for the rest.
  truncateSync(image, whole / 2)
  truncateSync(image, whole)
  t.match(find('quiet rootfstype=ramfs'), isCut)
  writeFileSync(image, Buffer.alloc(whole, 1))
  t.equal(find('quiet'), 'aa bb 3000')
})

t.test('a first start finds what the installer has left, over the files of the image', async t => {
  const state = t.testdir({
    install: { var: { lib: { 'coreos-install': { user_data: 'mine' } } } },
    image: { lib: { systemd: { there: 'yes' } } },
  })
  const fill = `S=${state}\nfail() { echo "$*"; exit 1; }\n${shellFunction('fill')}\nfill var ${state}/image 0755`
  sh(fill)
  t.equal(readFileSync(join(state, 'var/lib/coreos-install/user_data'), 'utf8'), 'mine')
  t.equal(readFileSync(join(state, 'var/lib/systemd/there'), 'utf8'), 'yes')
  writeFileSync(join(state, 'install/var/lib/coreos-install/user_data'), 'later')
  sh(fill)
  t.equal(readFileSync(join(state, 'var/lib/coreos-install/user_data'), 'utf8'), 'mine', 'only once')
})

t.test("a start from memory takes the initrd's seed as the installer's files", async t => {
  const folder = t.testdir({ seed: { 'etc.upper': { hostname: 'seeded' } }, state: {}, bare: {} })
  const take = (state, seed) =>
    sh(
      `S=${folder}/${state}\nfail() { exit 1; }\n${shellFunction('take_seed').replaceAll('/seed', `${folder}/${seed}`)}\ntake_seed\nfind $S -type f -exec cat {} +`,
    )
  t.equal(take('bare', 'none'), '')
  t.equal(take('state', 'seed'), 'seeded')
  t.ok(readFileSync(join(folder, 'state/install/etc.upper/hostname')))
})
