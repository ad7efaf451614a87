import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { prepareDisk, startOrDiscard } from './disk.ts'
import { ensureKey } from './ssh.ts'

const SCRIPTS = {
  'qemu-img': `[ $1 = info ] && echo '{"virtual-size":1}' || printf new > disk.qcow2.new`,
  'ssh-keygen': `if [ $1 = -y ]; then grep old id_ed25519; else printf new | tee id_ed25519 > id_ed25519.pub; fi`,
}
const programs = {
  command: (name, words) => ({
    file: '/bin/sh',
    args: ['-c', SCRIPTS[name], name, ...words],
    env: process.env,
  }),
}
const contentOf = folder =>
  Object.fromEntries(readdirSync(folder).map(name => [name, readFileSync(join(folder, name), 'utf8')]))

const FRESH = { base: 'image', 'disk.qcow2': 'new' }
for (const [name, before, after, refusal] of [
  ['is created at the first start', {}, FRESH],
  ['is created after an interrupted first start', { base: 'old' }, FRESH],
  ['is kept with its image', { base: 'old', 'disk.qcow2': 'data' }],
  [
    'is not recreated when it is lost',
    { base: 'old', 'machine.json': '{}' },
    undefined,
    /disk.qcow2 is missing/,
  ],
])
  t.test(`a disk ${name}`, async t => {
    const home = t.testdir({ image: 'image', one: before })
    const preparing = prepareDisk(join(home, 'one'), { base: join(home, 'image'), format: 'raw' }, programs)
    await (refusal ? t.rejects(preparing, refusal) : preparing)
    t.strictSame(contentOf(join(home, 'one')), after ?? before)
  })

t.test('a failed start removes only a machine without disk and record', async t => {
  const machines = { fresh: {}, disk: { 'disk.qcow2': 'data' }, record: { 'machine.json': '{}' } }
  const home = t.testdir(machines)
  for (const name of Object.keys(machines)) {
    await t.rejects(
      startOrDiscard(join(home, name), () => Promise.reject(new Error('no memory'))),
      /no memory/,
    )
    t.equal(existsSync(join(home, name)), name !== 'fresh', name)
  }
})

t.test('a private key outlives its public half', async t => {
  const home = t.testdir({
    whole: { id_ed25519: 'old' },
    empty: { id_ed25519: '' },
    damaged: { id_ed25519: 'o' },
  })
  t.equal(await ensureKey(join(home, 'whole'), programs), 'old')
  t.strictSame(contentOf(join(home, 'whole')), { id_ed25519: 'old', 'id_ed25519.pub': 'old\n' })
  t.equal(await ensureKey(join(home, 'empty'), programs), 'new')
  await t.rejects(ensureKey(join(home, 'damaged'), programs), /id_ed25519 is not a usable SSH key/)
  t.strictSame(contentOf(join(home, 'damaged')), { id_ed25519: 'o' })
})
