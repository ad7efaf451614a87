import t from 'tap'
import { restartOf } from './restart.ts'

const LOADED = 'Environment=\nLoadState=loaded\n'

t.test('when a machine restarts after a push', async t => {
  for (const [shown, text, wanted] of [
    [LOADED, '', 'at-once'],
    [LOADED, 'REBOOT_STRATEGY=off # by hand', 'by-hand'],
    [LOADED, 'REBOOT_STRATEGY=etcd-lock', 'with-lock'],
    [LOADED, 'REBOOT_STRATEGY=sometimes', 'by-hand'],
    [LOADED, 'REBOOT_WINDOW_START=04:00\nREBOOT_WINDOW_LENGTH=1h', 'in-window'],
    ['Environment=A=b "LOCKSMITHD_REBOOT_WINDOW_START=Thu 04:00"\nLoadState=loaded', '', 'in-window'],
    ['Environment=REBOOT_STRATEGY=off\nLoadState=loaded', '', 'by-hand'],
    ['Environment=\nLoadState=masked', '', 'by-hand'],
    ['Environment=\nLoadState=not-found', '', 'by-hand'],
  ])
    t.equal(restartOf(shown, [{ path: 'update.conf', text }]), wanted, `${shown} ${text}`)
})
