// The words are those of OpenSSH 9.2 and 10.0, Debian 13's PAM, sudo 1.9.16, sudo-rs 0.2.5 and OpenDoas 6.8.

import t from 'tap'
import { noSudoRefusal, refusalOf, sudoRefusal, wantsPassword } from './ssh-refusals.ts'

const SERVER = { user: 'root', host: '2001:db8::1', port: 2222 }
const ANOTHER = 'log in as another user, who is root or has sudo'
const redirection = user => `Please login as the user "${user}" rather than the user "root".`

const ENDINGS = {
  "cloud-init's forced command": [
    { status: 142, stdout: `${redirection('debian')}\n\n`, stderr: 'Authorized use only\n' },
    `account: it says '${redirection('debian')}'; name it as ssh://debian@[2001:db8::1]:2222`,
  ],
  'the same in an image without a user': [
    { status: 142, stdout: redirection('NONE') },
    `account: it says '${redirection('NONE')}'; ${ANOTHER}`,
  ],
  "a user's name that is a command": [
    { status: 142, stdout: redirection('a;reboot') },
    `account: it says '${redirection('a;reboot')}'; ${ANOTHER}`,
  ],
  'an expired password': [
    {
      status: 1,
      stderr: 'WARNING: Your password has expired.\nPassword change required but no TTY available.\n',
    },
    "account: it says 'WARNING: Your password has expired.'; set a new password with `ssh ssh://root@[2001:db8::1]:2222` first",
  ],
  'an expired account': [
    {
      status: 255,
      stderr:
        'Your account has expired; please contact your system administrator.\nConnection closed by ::1 port 22',
    },
    `account: it says 'Your account has expired; please contact your system administrator.'; ${ANOTHER}`,
  ],
  nologin: [
    { status: 1, stdout: 'This account is currently not available.\n' },
    `account: it says 'This account is currently not available.'; ${ANOTHER}`,
  ],
  'a silent shell': [
    { status: 1, stderr: "Warning: Permanently added '::1' (ED25519) to the list of known hosts.\n" },
    'connection: the login runs no command, and ends with status 1, as the shell /bin/false does',
  ],
  'unknown words, with controls': [
    { status: 0, stdout: 'one\ntwo\n\x1b[2Jthree\r\nfour\u202e\n' },
    "connection: the login runs no command, and says 'two [2Jthree four'",
  ],
  'endless words': [
    { status: 1, stdout: `${'x'.repeat(2000)}\n`.repeat(2) },
    `connection: the login runs no command, and says '${'x'.repeat(400)}'`,
  ],
  'a system that still starts, which is worth waiting for': [
    { status: 255, stderr: 'System is booting up.\n\nConnection closed by ::1 port 22\n' },
    "connection: Connection closed by ::1 port 22 after 'System is booting up.'",
  ],
  'a jump host that refuses': [
    {
      status: 255,
      stderr: 'ann@gate: Permission denied (publickey).\nConnection closed by UNKNOWN port 65535\n',
    },
    'login: ann@gate: Permission denied (publickey).',
  ],
  'an agent with many keys': [
    {
      status: 255,
      stderr:
        'Received disconnect from ::1 port 22:2: Too many authentication failures\nDisconnected from ::1 port 22',
    },
    'login: Received disconnect from ::1 port 22:2: Too many authentication failures; give it an IdentityFile and `IdentitiesOnly yes` in ~/.ssh/config',
  ],
  'sudo that has changed its mind': [
    { status: 1, stderr: 'sudo: a password is required\n' },
    "sudo: it says 'sudo: a password is required'",
  ],
}

t.test('a login that runs no script is explained', async t => {
  for (const [name, [ending, expected]] of Object.entries(ENDINGS)) {
    const { kind, reason } = refusalOf({ stdout: '', stderr: '', ...ending }, SERVER)
    t.equal(`${kind}: ${reason}`, expected, name)
  }
})

t.test('only a missing or wrong password leads to a question', async t => {
  for (const said of [
    'sudo: a password is required',
    'sudo-rs: interactive authentication is required',
    'Sorry, try again.\n\nsudo: no password was provided\nsudo: 1 incorrect password attempt',
    'sudo-rs: Maximum 3 incorrect authentication attempts',
  ])
    t.equal(wantsPassword(said), true, said)

  const rule = 'log in as root, or have root add `ann ALL=(ALL) NOPASSWD: ALL` as the last line with visudo'
  const ways = {
    'sudo: sorry, you must have a tty to run sudo':
      'add `Defaults:ann !requiretty` as the last line with visudo, or log in as root',
    'ann is not in the sudoers file.': rule,
    "Sorry, user ann is not allowed to execute '/usr/bin/sh -c :' as root on localhost.": rule,
    "sudo-rs: I'm sorry ann. I'm afraid I can't do that": rule,
    'sudo: Account or password is expired, reset your password and try again':
      'set a new password with `ssh ann@host` first',
    'sudo: /usr/bin/sudo must be owned by uid 0 and have the setuid bit set': 'mend that, or log in as root',
  }
  for (const [line, way] of Object.entries(ways)) {
    const said = `sudo: unable to resolve host a: Name or service not known\n${line}`
    t.strictSame(
      [wantsPassword(said), sudoRefusal(said, 'ann', { user: 'ann', host: 'host' })],
      [false, `sudo says '${line}'; ${way}`],
    )
  }
})

t.test('a server without sudo is explained', async t => {
  t.strictSame(
    [undefined, 'doas: Authentication required'].map(said => noSudoRefusal(said, 'ann')),
    [
      'ann is not root, and the server has neither sudo nor doas; log in as root, or install sudo',
      "doas says 'doas: Authentication required'; log in as root, or make `permit nopass ann` the last rule of doas.conf",
    ],
  )
})
