// The scripts that delete, reset or restart are compared whole, since their guards are lines of shell that only a real
// machine runs. test/vm/servers gives them to one.

import t from 'tap'
import { silent } from '#lib/progress.ts'
import { expectedText } from '../../../test/lib/expected.ts'
import { policyOf } from '../firewall.ts'
import { copyOwnRoot, push } from '../host/mirror.ts'
import { SURVEY } from '../survey.ts'
import { applyScript, confirmScript } from './apply.ts'
import { DISMISS, equipScript, FORGET_REPORT, RUN, reportScript, STOP } from './builder.ts'
import { eraseScript, RESTART, rehearseScript } from './install.ts'
import { CLEAR_JUMP, GO_BACK, JUMP, loadScript, PUT_OFF } from './jump.ts'
import {
  APPS,
  drainScript,
  lackScript,
  lockScript,
  ROTATE,
  resetScript,
  STOP_WORK,
  settingsScript,
  shutOutScript,
} from './members.ts'
import { prepareScript, RESTART_WITH_LOCK, TAKE_UPDATE, trustScript } from './updates.ts'

t.test('the scripts that can destroy something are the expected ones', async t => {
  const machine = { name: 'core-02', address: '203.0.113.2', machineId: 'MACHINE' }
  const job = { disks: ['sda', 'sdb'], files: {}, userData: 'USER-DATA' }
  const identity = { id: 'ID', name: 'core-02', network: { 'old.network': 'OLD' } }
  const wanted = {
    userData: 'USER-DATA',
    network: { 'new.network': 'NEW' },
    policy: policyOf({ firewall: true, open: ['25'] }),
    deployKeys: 'DEPLOY-KEYS',
  }
  const planned = { machine, network: {}, facts: { sshPort: 22, consoles: [], kernelWords: [] } }
  const scripts = [
    SURVEY,
    CLEAR_JUMP,
    loadScript(planned, { id: 'ID', logins: [], wayBackMinutes: 15 }),
    ...[JUMP, PUT_OFF, GO_BACK, rehearseScript(job), eraseScript(job, 'ID'), RESTART],
    lockScript('core-01', 'ann', ['GONE'], true),
    settingsScript({ settings: 'SETTINGS', restarts: true, empties: true }),
    settingsScript({ settings: 'SETTINGS', restarts: false, empties: false }),
    ...[
      APPS,
      lackScript(['backup']),
      drainScript(machine),
      STOP_WORK,
      shutOutScript(machine),
      resetScript('USER-DATA'),
      ROTATE,
    ],
    applyScript(identity, wanted, { isLoginsOnly: false }),
    confirmScript(true),
    equipScript({}, { program: true, keys: true }),
    equipScript({}, { program: false, keys: false }),
    ...[
      reportScript({}),
      FORGET_REPORT,
      STOP,
      DISMISS,
      RUN,
      prepareScript(machine),
      trustScript('ROOT'),
      TAKE_UPDATE,
      RESTART_WITH_LOCK,
    ],
  ]
  const path = t.testdir({ release: { amd64: { '1.0.0': { 'root.img': 'system' } } } })
  const run = async script => {
    scripts.push(script)
    return ''
  }
  const session = { releases: { path }, reach: { machine: async () => ({ run }) }, progress: silent }
  await copyOwnRoot(session, machine, '1.0.0')
  await push(session, machine, ['0.9.0'])
  const text = scripts.map(({ name, text }) => `#### ${name}\n${text}`).join('\n')
  t.equal(text, expectedText('cluster/scripts.txt', text))
})
