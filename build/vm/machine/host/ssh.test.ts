import t from 'tap'
import { patience } from '../../../../test/lib/pace.ts'
import { Ssh } from './ssh.ts'

/** An ssh whose tries run these scripts, one after the other. */
function sshOf(t, ...scripts) {
  const command = () => ({ file: '/bin/sh', args: ['-c', scripts.shift()], env: process.env })
  return new Ssh(t.testdir(), { command }, { user: 'core', port: 22 })
}

const REFUSAL = 'printf "A warning\\r\\nPermission denied\\r\\n" >&2; exit 255'

t.test('the wait for SSH tries again after a refusal', async t => {
  await t.resolves(sshOf(t, REFUSAL, 'true').waitReady(patience(20_000)))
})

t.test('a wait that ends within a try gives the reason of the try before, in one line', async t => {
  await t.rejects(sshOf(t, REFUSAL, 'exec sleep 600').waitReady(patience(2000)), {
    name: 'TimeoutError',
    message: /^ssh to port 22: timed out after [\d.]+ s, last status 255: Permission denied$/,
  })
  await t.rejects(sshOf(t, 'exec sleep 600').waitReady(100), /timed out after 0.1 s, no answer$/)
})

t.test('a slow login gets the grace, but a refused one gets no further try', async t => {
  await t.resolves(sshOf(t, 'sleep 0.2').waitReady(1, patience(20_000)))
  await t.rejects(sshOf(t, REFUSAL, 'true').waitReady(1, patience(20_000)), /Permission denied$/)
  await t.rejects(sshOf(t, 'exec sleep 600').waitReady(50, 50), /timed out after 0.1 s, no answer$/)
})
