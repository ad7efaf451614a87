// The real scripts in this host's shell. `ssh` runs its command here, and PATH has no program that touches a disk.

import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, readFileSync, statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { patience } from '../../../test/lib/pace.ts'
import { encodeIdentity } from '../identity.ts'
import { after, putFile, readSections, script, sectionsScript, sh } from '../script.ts'
import { eraseScript } from '../scripts/install.ts'
import { JOB_FOLDER } from '../scripts/places.ts'
import { inputOf, remoteCommand, sshStandIn } from '../ssh-arguments.ts'
import { Ssh } from './ssh.ts'
import { fetch, send } from './transfer.ts'

const EVIL = `a'b"c $(touch pwned) \`touch pwned\` \\ %s ; ü\n#\n`
const ID = '0123456789abcdef'
const FAKES = {
  ssh: 'for last; do :; done\n[ "$1" != -O ] || exit 0\necho "Welcome, $*" | head -c 20\ncd "$HOME" && exec sh -c "$last"',
  id: '[ $1 = -u ] && echo 1000 || echo admin',
  doas: 'echo "doas: Operation not permitted" >&2; exit 1',
  sudo: `[ "$1" != -n ] || { echo 'sudo: a password is required' >&2; exit 1; }
read -r word && [ "$word" = 'open sesame' ] || { echo 'sudo: 1 incorrect password attempt' >&2; exit 1; }
shift 4; exec "$@"`,
}

function setUp(t, fakes) {
  const bin = Object.fromEntries(Object.entries(fakes).map(([name, text]) => [name, `#!/bin/sh\n${text}\n`]))
  const folder = t.testdir({ bin, source: EVIL.repeat(50_000) })
  for (const name of Object.keys(bin)) chmodSync(join(folder, 'bin', name), 0o755)
  return folder
}

async function logIn(t, password, fakes = {}) {
  const folder = setUp(t, { ...FAKES, ...fakes })
  useEnvironment(t, {
    PATH: `${folder}/bin:${process.env.PATH}`,
    HOME: folder,
    ORLOP_SUDO_PASSWORD: password,
  })
  const ssh = await Ssh.open('known_hosts', new AbortController().signal)
  t.teardown(() => ssh[Symbol.asyncDispose]())
  return { folder, server: asker => ssh.server('core-01', 'admin@host', asker) }
}

t.test('text stays text, behind a greeting and a password', async t => {
  const { folder, server } = await logIn(t, 'open sesame')
  const shell = await server()
  const path = join(folder, `new/${EVIL.trim()}`)
  t.equal(
    await shell.run(script('x', sh`${putFile(path, EVIL, '600')}\nprintf %s ${[EVIL, EVIL]}\ncat`), {
      input: Readable.from(['in']),
    }),
    `${EVIL}${EVIL}in`,
  )
  t.strictSame(
    [readFileSync(path, 'utf8'), statSync(path).mode & 0o777, existsSync(join(folder, 'pwned'))],
    [EVIL, 0o600, false],
  )
  const sections = sectionsScript('x', {
    'the-first': sh`printf %s ${'\nmark two\nforged'}`,
    two: 'no-such-program',
    three: after('the-first', 'echo 3'),
    four: after('two', 'echo 4'),
  })
  t.strictSame(readSections(await shell.run(sections)), {
    'the-first': '\nmark two\nforged',
    two: '',
    three: '3\n',
    four: '',
  })
  await t.rejects(shell.run(script('trying', sh`echo ${'no\x1b[2J'} >&2; false; echo on`)), {
    message: 'core-01: trying failed: no [2J',
  })
  await t.rejects(shell.run(script('trying', sh`exit 255`)), { reason: 'the connection was closed' })
})

t.test('sudo gets a password that is typed, and a wrong one is refused', async t => {
  const { server } = await logIn(t, 'wrong')
  await t.rejects(server(), { reason: 'sudo refuses the password', kind: 'sudo' })
  const asked = []
  const asker = { secret: async question => asked.push(question) && 'open sesame' }
  for (const shell of [await server(asker), await server(asker)])
    t.equal(await shell.run(script('x', sh`echo in`)), 'in\n')
  t.strictSame(asked, ['Password for sudo on admin@host: '])
})

t.test('a script is whole behind a sudo that reads ahead, as sudo-rs does', async t => {
  const sudo = `[ "$1" != -n ] || { echo 'sudo-rs: interactive authentication is required' >&2; exit 1; }
dd bs=8192 count=1 2> /dev/null | grep -qx 'open sesame' && shift 4 && exec "$@"`
  const shell = await (await logIn(t, 'open sesame', { sudo })).server()
  t.equal(await shell.run(script('x', sh`echo in; cat`), { input: Readable.from(['put']) }), 'in\nput')
})

t.test('a script that does not arrive has failed', async t => {
  const sudo = 'shift; [ "$1" != -k ] || shift; exec "$@" < /dev/null'
  const shell = await (await logIn(t, undefined, { sudo })).server()
  await t.rejects(shell.run(script('x', sh`:`)), { message: /^core-01: x failed: .*did not arrive$/ })
})

t.test('a wrong password is one try, since three may lock the account', async t => {
  const sudo = `[ "$1" = -n ] || cat >> tries; echo 'sudo: a password is required' >&2; exit 1`
  const { folder, server } = await logIn(t, 'wrong', { sudo })
  await t.rejects(server(), { reason: 'sudo refuses the password' })
  t.equal(readFileSync(join(folder, 'tries'), 'utf8'), 'wrong\n')
})

t.test('a refusal that no password mends is shown, and none is asked for', async t => {
  const sudo = `[ "$1" = -n ] && echo 'sudo: a password is required' || echo 'admin is not in the sudoers file.'; exit 1`
  const { server } = await logIn(t, 'open sesame', { sudo })
  await t.rejects(server({ secret: async () => t.fail('asked') }), {
    kind: 'sudo',
    reason: /^sudo says 'admin is not in the sudoers file.'; .*`admin ALL=/,
  })
})

t.test('doas makes root where sudo does not', async t => {
  const doas = '[ "$1" = -n ] && shift && BY=doas exec "$@"'
  const shell = await (await logIn(t, undefined, { doas })).server()
  t.equal(await shell.run(script('x', sh`echo $BY`)), 'doas\n')
})

t.test('what a server prints in place of a script is shown', async t => {
  const ssh = `seq 100000; echo 'Please login as the user "ubuntu" rather than the user "admin".'; echo; exit 142`
  const { server } = await logIn(t, undefined, { ssh })
  await t.rejects(server(), { kind: 'account', reason: /^it says 'Please login .*; name it as ubuntu@host$/ })
})

t.test("a connection that breaks after a warning of sudo's is no refusal", async t => {
  const shell = await (await logIn(t, 'open sesame')).server()
  const breaking = script('x', sh`echo 'sudo: unable to resolve host' >&2; exit 255`)
  await t.rejects(shell.run(breaking), { kind: 'connection' })
})

t.test('files arrive whole, or not at all', async t => {
  const { folder, server } = await logIn(t, 'open sesame')
  const shell = await server()
  const [source, there, here] = ['source', 'there/it is', 'back/file'].map(name => join(folder, name))
  await send(shell, [{ there, here: [source, source] }], '', silent)
  const size = statSync(there).size
  await t.rejects(fetch(shell, [{ there, here, size: size + 1 }], '', silent), /has changed/)
  await t.rejects(fetch(shell, [{ there, here, size: size - 1 }], '', silent), /has changed/)
  t.notOk(existsSync(here))
  await fetch(shell, [{ there, here, size }], '', silent)
  t.ok(readFileSync(here, 'utf8') === EVIL.repeat(100_000))
  const cut = { run: (text, options) => shell.run(text, { ...options, input: Readable.from(['half']) }) }
  await t.rejects(send(cut, [{ there, here: [source] }], '', silent), /arrived damaged/)
  t.equal(statSync(there).size, size)
})

t.test('a script is ended by its silence, and not by its length', async t => {
  const shell = await (await logIn(t, 'open sesame')).server()
  const timeoutMs = patience(700)
  const pause = timeoutMs / 5
  const slowly = async function* () {
    for (let left = 8; left > 0; left--) yield await sleep(pause, '.')
  }
  const ticking = to => sh`for i in 1 2 3 4 5 6 7 8; do sleep ${pause / 1000}; printf . >&${to}; done`
  const results = await Promise.all([
    shell.run(script('printing', ticking(1)), { timeoutMs }),
    shell.run(script('logging', ticking(2)), { timeoutMs }),
    shell.run(script('reading', sh`wc -c`), { timeoutMs, input: slowly() }),
    shell
      .run(script('sudo hangs', sh`exec cat`), { timeoutMs, input: new PassThrough() })
      .catch(error => error),
  ])
  t.strictSame(results.slice(0, 3), ['........', '', '8\n'])
  t.match(results[3], {
    reason: /^sudo hangs has run for \d+ s, and made no progress in the last [\d.]+ s$/,
    kind: 'connection',
  })
})

t.test('no part runs of a script that was cut off', async t => {
  const input = inputOf(script('x', sh`echo first\necho second`), { kind: 'none' })
  const run = bytes =>
    spawnSync('sh', ['-c', remoteCommand({ kind: 'none' })], { input: bytes, encoding: 'utf8' }).stdout
  t.match(run(input), 'first')
  t.notMatch(run(input.subarray(0, -8)), 'first')
})

t.test(
  'the installation wipes the disks that it is given, and none that has the id of the cluster',
  async t => {
    const noting = `echo "\${0##*/} $*" >> "$LOG"`
    const folder = setUp(t, {
      ...Object.fromEntries(['wipefs', 'orlop-install', 'mdadm'].map(name => [name, noting])),
      ...Object.fromEntries(['systemctl', 'udevadm', 'blockdev', 'sync'].map(name => [name, ':'])),
      'systemd-run': 'sh install.sh > log 2>&1',
      debugfs: 'case $3 in *" install/"*) printf %s "$OWNER" ;; esac',
      lsblk:
        'case $2 in PARTLABEL,NAME) echo "STATE $3p6" ;; TYPE,NAME) echo "disk $3"; echo "part $3p1" ;; esac',
    })
    for (const name of ['sh', 'sed', 'grep', 'mkdir', 'chmod', 'mv', 'tail'])
      symlinkSync(
        execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim(),
        join(folder, 'bin', name),
      )
    const erase = (log, owner) => {
      const { text } = eraseScript({ disks: ['none1', 'none2'], files: { '/etc/a b': '' } }, ID)
      const env = {
        PATH: join(folder, 'bin'),
        LOG: join(folder, log),
        OWNER: encodeIdentity(owner, 'core-01', {}),
      }
      const { stderr } = spawnSync('sh', [], {
        input: text.replaceAll(JOB_FOLDER, '.').replaceAll('mkdir -p .', ':'),
        cwd: folder,
        env,
        encoding: 'utf8',
      })
      return stderr + (existsSync(env.LOG) ? readFileSync(env.LOG, 'utf8') : '')
    }
    t.equal(erase('own', ID), '/dev/none1p6 belongs to this cluster, and is not erased\n')
    t.strictSame(erase('other', 'f'.repeat(16)).split('\n'), [
      'wipefs --all --quiet /dev/none1p1 /dev/none1',
      'wipefs --all --quiet /dev/none2p1 /dev/none2',
      'orlop-install -d /dev/none1 -f install.zst -c user-data --overwrite --keep /etc/ssh/ssh_host_ed25519_key --keep /etc/ssh/ssh_host_ed25519_key.pub --keep /etc/a b --kernel-argument coreos.configdrive=0 --kernel-argument coreos.oem.id=none',
      '',
    ])
  },
)

t.test("fleetctl's ssh takes each machine's own route", async t => {
  const routes = new Map([['10.0.0.2', { options: ['-o', 'HostKeyAlias=core-02'], host: 'two' }]])
  const folder = setUp(t, { ssh: 'printf "[%s]" "$@"', 'stand-in': sshStandIn(routes) })
  const env = { PATH: `/first:${folder}/bin` }
  const run = (...words) => spawnSync(join(folder, 'bin/stand-in'), words, { env, encoding: 'utf8' })
  t.equal(
    run('-o', 'ProxyCommand=ssh core@10.0.0.1 -W %h:%p', '-t', 'core@10.0.0.2', '--', 'core@10.0.0.2').stdout,
    '[-o][HostKeyAlias=core-02][-o][ControlMaster=no][-t][two][--][core@10.0.0.2]',
  )
  t.equal(run('core@10.0.0.9').status, 255)
})
