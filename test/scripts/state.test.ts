// Runs the initrd's steps on STATE, from its check to the detection of a clone, and the change of its key.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { FolderMachine } from './machine.ts'

const read = (name: string) => readFileSync(new URL(`../../image/initrd/${name}`, import.meta.url), 'utf8')
const STEPS = /^ {2}mount_state$.*?(?=^else)/ms.exec(read('init'))[0]
const USED = { 'var/f': '', 'etc.upper/f': '', 'reserve/0': '' }
const STUBS = `for name in part guard unguard note say sync mount umount open_state arg dmsetup; do eval "$name() { :; }"; done
exec 3>&1
e2fsck() { echo e2fsck $1 >&3; }
stat() { echo 99999 4096 99999; }
run_in_root() { echo "\${1##*/}"; }
mount_memory_state() { echo memory; }`

function machineWith(t: Test, state: Record<string, string>) {
  const files = Object.entries(state).map(([path, text]) => [`sysroot/state/${path}`, text])
  const machine = new FolderMachine(t, { ...Object.fromEntries(files), 'run/orlop/fsck.log': '' })
  const script = read('state.sh').replaceAll(/\/(sysroot|run|sys|proc|dev(?=\/mapper))\//g, '.$&')
  const boot = (programs = '') =>
    spawnSync('sh', ['-c', [script, STUBS, programs, STEPS].join('\n')], {
      cwd: machine.root,
      encoding: 'utf8',
    })
      .stdout.trim()
      .replaceAll('\n', ', ')
  return { machine, boot, state: () => machine.files('sysroot/state') }
}

t.test('a STATE in doubt is left as it is', async t => {
  for (const [files, programs, steps] of [
    [USED, '', 'e2fsck -p'],
    [{ 'install/var/f': '' }, '', 'e2fsck -p'],
    [{ 'etc.upper/f': '' }, '', 'e2fsck -p, memory'],
    [USED, 'mount() { false; }', 'e2fsck -p, memory'],
    [USED, 'open_state() { false; }', 'memory, access'],
  ] as const) {
    const { boot, state } = machineWith(t, files)
    t.strictSame([boot(programs), state()], [steps, files])
  }
})

t.test('a folder that STATE has lost is reported, but not at a first start or after a reset', async t => {
  const reported = (...folders: string[]) => {
    const { boot } = machineWith(t, Object.fromEntries(folders.map(name => [`${name}/f`, ''])))
    return boot('say() { echo "$1"; }; (fill() { exit; }; mount_overlays); exit').match(/(?<=of )\/\w+/g)
  }
  t.equal(reported('var', 'home', 'root', 'etc.upper', 'etc.work'), null)
  t.equal(reported('var'), null)
  t.strictSame(reported('var', 'root', 'etc.work'), ['/home', '/etc'])
})

t.test('a full STATE loses only its reserve', async t => {
  const { boot, state } = machineWith(t, USED)
  boot('stat() { echo 0 4096 0; }')
  t.strictSame(state(), { 'var/f': '', 'etc.upper/f': '' })
})

t.test('STATE is mounted through the origin, or else without it', async t => {
  const steps = (programs: string, files: Record<string, string> = USED) => {
    const { machine, boot } = machineWith(t, files)
    machine.write({
      'sys/class/block/vda6/size': '800\n',
      'sys/block/dm-0/dm/name': 'root\n',
      'sys/block/dm-1/dm/name': 'orlop-origin\n',
      'dev/mapper/control': '',
    })
    return boot(`part() { echo vda6; }; e2fsck() { :; }; readlink() { echo $2; }
      dmsetup() { echo $1 $5; [ -z "$refuses" ]; }
      mount() { echo mount $5 $(command readlink $5); [ "\${5##*/}" != "$broken" ]; }; ${programs}`)
  }
  const create = 'create 0 800 linear /dev/vda6 0'
  const mount = 'mount ./dev/mapper/orlop-origin ../dm-1'
  t.equal(steps(''), `${create}, ${mount}`)
  t.equal(steps('refuses=1'), `${create}, remove, mount /dev/vda6`)
  t.equal(steps('broken=orlop-origin'), `${create}, ${mount}, remove, mount /dev/vda6`)
  t.equal(
    steps('', { 'etc.upper/f': '' }),
    `${create}, ${mount}, remove, memory`,
    'a lost STATE is free for repairs',
  )
})

t.test("a snapshot's file goes before STATE is judged full", async t => {
  const { boot, state } = machineWith(t, { ...USED, 'snapshot.cow': '' })
  const programs =
    'chroot() { echo $3; }; stat() { [ -e $S/snapshot.cow ] && echo 0 4096 0 || echo 99999 4096 99999; }'
  t.strictSame([boot(programs), state()], ['e2fsck -p, -i', USED])
})

t.test('orlop.reset=1 acts once', async t => {
  const { boot } = machineWith(t, USED)
  const asked = 'arg() { echo 1; }; rm -f $S/install/reset'
  t.strictSame([boot(asked), boot(asked)], ['e2fsck -p, reset-state', 'e2fsck -p'])
})

t.test('only a virtual machine whose UUID has changed is a clone', async t => {
  const { machine, boot } = machineWith(t, USED)
  const isClone = (uuid: string, flags = 'hypervisor') => {
    machine.write({ 'sys/class/dmi/id/product_uuid': uuid, 'proc/cpuinfo': flags })
    return boot().includes('change-identity')
  }
  t.strictSame(
    [isClone('a\n'), isClone('a\n'), isClone(''), isClone('b\n', 'fpu'), isClone('b\n')],
    [false, false, false, false, true],
  )
})

t.test('a recovery key is revoked only after the new one is printed', async t => {
  const [newKey] = /^new_key\(\).*?^\}/ms.exec(read('../overlay/usr/bin/orlop-encryption'))
  const run = (enrol: string, output = '') => {
    const stubs = `exec 3>&1; tpm_opens() { :; }; rm() { :; }; fail() { exit; }
      cryptenroll() { case $# in 0) printf '1 recovery\\n2 tpm2' ;; 1) echo $1 >&3 ;; 2) ${enrol} ;; esac; }`
    return spawnSync('bash', ['-c', `${stubs}\n${newKey}\nnew_key ${output}`], { encoding: 'utf8' }).stdout
  }
  t.strictSame(
    [run('echo key'), run('false'), run('echo key', '> /dev/full')],
    ['key\n--wipe-slot=1\n', '', ''],
  )
})
