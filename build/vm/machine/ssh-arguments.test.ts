import t from 'tap'
import { splitSshWords, sshArguments, sshConfig } from './ssh-arguments.ts'

t.test('nothing of the user is used', async t => {
  const args = sshArguments({ user: 'core', port: 4022 }, 'echo hi', false)
  t.strictSame(args.slice(0, 2), ['-F', 'none'])
  for (const option of [
    'IdentitiesOnly=yes',
    'IdentityAgent=none',
    'UserKnownHostsFile=known_hosts',
    'BatchMode=yes',
  ])
    t.ok(args.includes(option), option)
  t.strictSame(args.slice(-4), ['-T', 'core@127.0.0.1', '--', 'echo hi'])
})

t.test('a login shell on a terminal', async t => {
  t.strictSame(sshArguments({ user: 'core', port: 1 }, undefined, true).slice(-2), ['-t', 'core@127.0.0.1'])
})

t.test('the agent, when it is asked for', async t => {
  const args = sshArguments({ user: 'core', port: 1, forwardAgent: true }, undefined, true)
  for (const option of ['IdentityAgent=SSH_AUTH_SOCK', 'ForwardAgent=yes'])
    t.ok(args.includes(option), option)
  t.ok(sshArguments({ user: 'core', port: 1 }, undefined, true).includes('ForwardAgent=no'))
})

t.test('words that begin with a dash are for ssh, as far as the command', async t => {
  const cases: [words: string[], options: string[], letters: string, command: string[]][] = [
    [[], [], '', []],
    [['-A'], ['-A'], 'A', []],
    [['-L', '8080:localhost:80', '-N'], ['-L', '8080:localhost:80', '-N'], 'LN', []],
    [['-tL8080:localhost:80', 'top', '-b'], ['-tL8080:localhost:80'], 'tL', ['top', '-b']],
    [['-o', 'LogLevel=DEBUG', '--', '-x'], ['-o', 'LogLevel=DEBUG'], 'o', ['-x']],
    [['ls', '-A'], [], '', ['ls', '-A']],
  ]
  for (const [words, options, letters, command] of cases)
    t.strictSame(splitSshWords(words), { options, letters, command }, words.join(' '))
  const args = sshArguments({ user: 'core', port: 1, options: ['-t', '-p', '2'] }, 'top', false)
  t.strictSame(args.slice(0, 4), ['-t', '-p', '2', '-F'], 'they come first, so that they count')
  t.notOk(args.includes('-T'))
})

t.test('a path stays a path in the config of ssh', async t => {
  const target = { user: 'core', port: 4022 }
  t.match(sshConfig('one', '/a "b"/100%d', target), '\n  IdentityFile "/a \\"b\\"/100%%d/id_ed25519"\n')
  t.throws(() => sshConfig('one', '/a\nHost *', target), /ssh cannot read the path/)
})
