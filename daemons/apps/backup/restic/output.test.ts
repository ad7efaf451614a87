import t from 'tap'
import { Complaints, STATUS } from './output.ts'

const FATAL = JSON.stringify({
  message_type: 'exit_error',
  code: 1,
  message: 'Fatal: unable to open repository at sftp:nas:x: unable to start the sftp session, error: EOF',
})
const WRONG_KEY = [
  '@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@@',
  '@    WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!     @',
  'IT IS POSSIBLE THAT SOMEONE IS DOING SOMETHING NASTY!',
  'Please contact your system administrator.',
  'Add correct host key in /run/apps/.backup/.files/c6114a80 to get rid of this message.',
  'Host key verification failed.',
]
const UNKNOWN_HOST = ['No ED25519 host key is known for nas and you have requested strict checking.']

function failureAfter(ssh) {
  const complaints = new Complaints()
  for (const line of [...ssh.map(words => `subprocess ssh: ${words}`), FATAL]) complaints.hear(line)
  const { status, message } = complaints.failure(1, 'sftp:nas:x', [])
  return { status, message }
}

const unreachable = why => ({ status: STATUS.silent, message: `sftp:nas:x cannot be reached: ${why}` })

t.test("a wrong host key is named, wherever restic cuts ssh's words off", async t => {
  const wanted = unreachable('its host key is not the one that --known-hosts gave')
  for (let count = 1; count <= WRONG_KEY.length; count++)
    t.strictSame(failureAfter(WRONG_KEY.slice(0, count)), wanted, `after ${count} lines`)
  t.strictSame(failureAfter(UNKNOWN_HOST), wanted)
})

t.test('another reason is passed on, and a place is unreachable also without one', async t => {
  const denied = 'ann@nas: Permission denied (publickey).'
  t.strictSame(failureAfter(["the server's banner", denied]), unreachable(denied))
  t.strictSame(failureAfter([]), unreachable('ssh has exited; check the address, the login and the host key'))
})
