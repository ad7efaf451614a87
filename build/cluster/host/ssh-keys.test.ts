// The real ssh, ssh-keygen and ssh-agent read a user's configuration. Nothing connects.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { resticTools } from '../../../test/lib/offsite.ts'
import { sshConfigOf } from '../ssh-arguments.ts'
import { Ssh } from './ssh.ts'

const { programs } = await resticTools()
// The path of a socket must be short.
const home = mkdtempSync(join(tmpdir(), 'orlop-'))
const MACHINE = { name: 'core-01', ssh: 'root@web' }
const run = (program, ...words) =>
  execFileSync(program, words, { cwd: home, encoding: 'utf8', stdio: 'pipe' })

mkdirSync(join(home, 'bin'))
writeFileSync(join(home, 'bin/ssh'), `#!/bin/sh\nexec '${programs}/ssh' -F '${home}/config' "$@"\n`, {
  mode: 0o755,
})
const PATH = `${home}/bin:${programs}:${process.env.PATH}`
useEnvironment(t, { PATH, KEYS: home, VAULT: `${home}/192.0.2.1 agent`, SSH_AUTH_SOCK: `${home}/agent` })
t.teardown(() => rmSync(home, { recursive: true }))

for (const name of ['id_work', '192.0.2.1', 'root-web', 'usual', 'vault', 'locked', 'beside', 'signed'])
  run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-C', name, '-f', name)
run('ssh-keygen', '-q', '-s', 'usual', '-I', 'ann', 'signed.pub')
for (const [socket, keys] of [
  [process.env.SSH_AUTH_SOCK, ['usual']],
  [process.env.VAULT, ['vault', 'locked', 'beside', 'signed']],
]) {
  const agent = spawn('ssh-agent', ['-D', '-a', socket])
  t.teardown(() => agent.kill())
  await once(agent.stdout, 'data')
  run('env', `SSH_AUTH_SOCK=${socket}`, 'ssh-add', ...keys)
}
run('ssh-keygen', '-q', '-p', '-N', 'a passphrase', '-f', 'locked')
for (const name of ['vault', 'locked.pub', 'beside', 'signed']) rmSync(join(home, name))

/** In the lines, `@` is the folder of the keys and `$[…]` a variable of ssh's. */
function configure(t, lines) {
  const text = ['Host web', 'HostName 192.0.2.1', ...lines].join('\n')
  writeFileSync(join(home, 'config'), text.replaceAll('@', home).replaceAll(/\[(\w+)\]/g, '{$1}'))
  return Ssh.open('/known', new AbortController().signal).then(ssh => {
    t.teardown(() => ssh[Symbol.asyncDispose]())
    return ssh
  })
}

const VAULT = ['vault', 'locked', 'beside', 'signed']
const ONLY = ['IdentityAgent $VAULT', 'IdentitiesOnly yes']
const OFFERS = [
  [['IdentityFile @/id_work'], ['usual', 'id_work']],
  [
    ['IdentityFile $[KEYS]/%h', 'IdentityFile @/%r-%n', 'IdentityAgent none'],
    ['192.0.2.1', 'root-web'],
  ],
  [['IdentityFile @/locked', 'IdentityAgent SSH_AUTH_SOCK'], ['usual']],
  [['IdentityFile none', 'IdentityAgent $VAULT'], VAULT],
  [['IdentityFile none', 'IdentityAgent "$[KEYS]/%h agent"'], VAULT],
  [['IdentityFile none', 'IdentityAgent $UNSET'], []],
  [[...ONLY, 'IdentityFile @/vault.pub'], ['vault']],
  [
    [...ONLY, 'IdentityFile @/locked', 'IdentityFile @/beside'],
    ['locked', 'beside'],
  ],
  [[...ONLY, 'IdentityFile @/signed-cert.pub'], []],
]

t.test('the keys are those that ssh offers', async t => {
  for (const [lines, labels] of OFFERS) {
    const keys = await (await configure(t, lines)).keysFor(MACHINE.ssh)
    t.strictSame(
      keys.map(({ label }) => label),
      labels,
      lines.join(', '),
    )
  }
})

t.test('Orlop is offered the keys that were chosen for the user of the old system', async t => {
  const ssh = await configure(t, [
    'IdentityFile @/%r-%n',
    'Match user root',
    'CertificateFile @/signed-cert.pub',
    'IdentityAgent $VAULT',
    'PubkeyAuthentication no',
  ])
  const { options, host } = await ssh.route(MACHINE)
  const lines = run('ssh', '-G', ...options, host).match(
    /^(user|pubkeyauthentication|identity\w+|certificatefile) .*/gm,
  )
  t.strictSame(
    lines.map(line => line.replace(home, '@')),
    [
      'user core',
      'pubkeyauthentication true',
      'identityagent $VAULT',
      'identityfile @/root-web',
      'identityfile @/%r-%n',
      'certificatefile @/signed-cert.pub',
    ],
  )
})

t.test('the default keys stay beside one that is named for Orlop', async t => {
  const { options } = await (await configure(t, ['Match user root', 'IdentityFile @/id_work'])).route(MACHINE)
  t.match(options.join(' '), /IdentityFile="[^"]*\/id_work".*IdentityFile="[^"]*\/\.ssh\/id_ed25519"/)
})

t.test('ssh-config has the whole way in', async t => {
  const blockOf = async lines =>
    sshConfigOf(MACHINE, await (await configure(t, lines)).resolve(MACHINE.ssh), '/known')
  const own = block => block.replaceAll(home, '@').split('CheckHostIP no')[1].split('\n  ').slice(1)
  t.strictSame(own(await blockOf([])), [])
  t.strictSame(own(await blockOf(['IdentityFile ~/.ssh/id_ed25519', 'IdentityAgent none'])), [
    'IdentityAgent "none"',
    'IdentityFile "~/.ssh/id_ed25519"',
  ])
  const block = await blockOf([
    'ProxyCommand tunnel %n %p 100%%n',
    'IdentityFile ~/.ssh/id_ed25519_work',
    'IdentityFile "@/a \\"%%\\" %r"',
    'CertificateFile ~/%h-cert.pub',
    'IdentityAgent "@/%h agent"',
    'IdentitiesOnly yes',
  ])
  t.strictSame(own(block), [
    'ProxyCommand tunnel web %p 100%%n',
    'IdentitiesOnly yes',
    'IdentityAgent "@/192.0.2.1 agent"',
    'IdentityFile "~/.ssh/id_ed25519_work"',
    'IdentityFile "@/a \\"%%\\" root"',
    'CertificateFile "~/%h-cert.pub"',
  ])
  writeFileSync(join(home, 'config'), block)
  t.match(run('ssh', '-G', MACHINE.name), `identityfile ${home}/a "%%" root\n`)
})
