import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import t from 'tap'

const SCRIPT = readFileSync(resolve(import.meta.dirname, '../../image/initrd/encrypted.sh'), 'utf8')
const REQUEST = 'orlop-encrypt-tpm2'
const folder = t.testdir({ mnt: { grub: {} }, run: { orlop: {} } })
const device = join(folder, 'device')

function sh(lines: string): string {
  const own = SCRIPT.replaceAll(/\/mnt|\/run\//g, `${folder}$&`)
  const script = `${own}\nmount() { :; }; umount() { :; }; say() { echo "$*"; }; device='${device}'\n${lines}`
  return spawnSync('sh', ['-c', script], { encoding: 'utf8' }).stdout.trim()
}

/** `decide` runs open_state on a partition with texts at these offsets. */
function decide(texts: Record<number, string>, programs = ''): string {
  const bytes = Buffer.alloc(1 << 18)
  for (const [at, text] of Object.entries(texts)) bytes.write(text, Number(at), 'latin1')
  writeFileSync(device, bytes)
  return sh(`unlock() { echo unlock "$@"; }; ${programs}\nopen_state || echo closed`)
}

t.test('either LUKS header keeps e2fsck away', async t => {
  t.equal(decide({ 1024: 'ext4' }), '')
  t.equal(decide({}), '', 'a damaged plain STATE is not formatted')
  t.equal(decide({ 0: 'LUKS\xba\xbe' }), 'unlock')
  t.equal(decide({ 131072: 'SKUL\xba\xbe', 131144: 'sha256' }), 'unlock')
})

t.test('only an empty STATE is encrypted', async t => {
  const asked = { 0: REQUEST, 1024: 'ext4' }
  t.equal(decide(asked, 'ls() { echo lost+found; }'), 'unlock --format')
  t.equal(decide({ 0: REQUEST, 131072: 'SKUL sha256' }), 'unlock --format', 'again after a power cut')
  t.equal(decide(asked, 'mount() { false; }'), 'closed')
  const failing = 'dd() { [ $3 != skip=2 ] && command dd "$@"; }; mount() { false; }'
  t.equal(decide(asked, failing), 'closed', 'an unreadable superblock is not a zeroed one')
  t.match(decide(asked), /^STATE has files already, and stays unencrypted[^\n]*$/)
  t.equal(readFileSync(device, 'latin1').replaceAll('\0', ''), 'ext4', 'and the request is gone for good')
})

t.test('a boot that cannot open STATE is given up only if there is a way back', async t => {
  const isGivenUp = (state: string, word = '') => {
    writeFileSync(join(folder, 'mnt/grub/grubenv'), `${state.replaceAll(' ', '\n')}\n`)
    return sh(`slot=b; arg() { [ $1 = '${word}' ] && echo 1; }; is_on_trial && echo yes`) === 'yes'
  }
  t.ok(isGivenUp('a_tries=3 a_good=1 b_good=0'))
  t.ok(isGivenUp('a_tries=0 a_good=0 b_good=1', 'orlop.trial'))
  t.notOk(isGivenUp('a_tries=3 a_good=1 b_good=1'))
  t.notOk(isGivenUp('a_tries=0 a_good=1 b_good=0'))
  t.notOk(isGivenUp('a_tries=3 a_good=1 b_good=0', 'orlop.lastresort'))
})
