import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { compileConfig } from '../../config.ts'
import { applyPlan } from './apply.ts'
import type { Stage } from './early.ts'
import type { Target } from './machine.ts'

const UNITS = `#cloud-config
coreos:
  units:
    - name: docker-tcp.socket
      command: start
      content: "[Socket]\\nListenStream=2375\\n"
`
const CLOSED = `${UNITS}  mesh:\n    secret: ${'a1'.repeat(32)}\n`
const FILE = 'etc/orlop/mesh.json'
const RELOAD = 'systemctl daemon-reload'
const GUARD = 'systemctl start mesh-guard.service'
const RESTART = 'systemctl --no-block restart mesh.service'
const SOCKET = 'systemctl --no-block start docker-tcp.socket'
const NOT_STARTED = 'no unit was started, because the ports of the cluster would be open'

function machine(t: Test, etc: Record<string, string> = {}, failing = '') {
  const root = t.testdir({
    etc: { passwd: 'root:x:0:0::/root:/bin/sh\n', shadow: '', group: 'root:x:0:\n', ...etc },
  })
  const apply = async (text: string, stage: Stage) => {
    const ran: string[] = []
    const run: Target['run'] = async (program, words) => {
      ran.push([program, ...words].join(' '))
      return { status: ran.at(-1) === failing ? 1 : 0, stdout: '', stderr: 'failed' }
    }
    const { plan } = compileConfig(Buffer.from(text), { substitutes: {} })
    const target = { root, run, chown: false, today: 0, log: () => {} }
    const { failures } = await applyPlan(
      plan,
      { startEnabled: false, workspace: '/var/lib/w', stage },
      target,
    )
    return { ran, failures }
  }
  return { root, apply }
}

t.test('before the network, nothing waits for the guard, which waits for this program', async t => {
  const { root, apply } = machine(t)
  t.strictSame(await apply(CLOSED, 'local'), { ran: [RELOAD, RESTART, SOCKET], failures: [] })
  t.equal(statSync(join(root, FILE)).mode & 0o777, 0o600)
})

for (const stage of ['network', undefined] as const)
  t.test(`${stage ?? 'by hand'}: the guard comes first, and only a change restarts meshd`, async t => {
    const { root, apply } = machine(t)
    t.strictSame((await apply(CLOSED, stage)).ran, [RELOAD, GUARD, 'meshd --guard', RESTART, SOCKET])
    t.strictSame((await apply(CLOSED, stage)).ran, [GUARD, 'systemctl --no-block start mesh.service', SOCKET])
    t.strictSame((await apply(`${CLOSED}    ports: 80\n`, stage)).ran, [
      GUARD,
      'meshd --guard',
      RESTART,
      SOCKET,
    ])
    t.strictSame((await apply(UNITS, stage)).ran, [SOCKET])
    t.ok(existsSync(join(root, FILE)), 'the file stays when the section goes')
  })

t.test('no unit starts if the guard fails', async t => {
  t.strictSame(await machine(t, {}, GUARD).apply(CLOSED, 'network'), {
    ran: [RELOAD, GUARD],
    failures: [`${GUARD}: failed`, NOT_STARTED],
  })
})

t.test('no unit is written if mesh.json cannot be', async t => {
  const { root, apply } = machine(t, { orlop: 'a file in the way' })
  const { ran, failures } = await apply(CLOSED, 'local')
  t.strictSame([ran, failures.slice(1)], [[], [NOT_STARTED]])
  t.notOk(existsSync(join(root, 'etc/systemd')))
})

t.test('only root can read a script, which may hold the secret', async t => {
  const { root, apply } = machine(t)
  await apply('#!/bin/sh\n', 'local')
  t.equal(statSync(join(root, 'var/lib/w/scripts/user-data')).mode & 0o777, 0o700)
})
