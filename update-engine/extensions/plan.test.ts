import t from 'tap'
import { planInstall, planRemove } from './plan.ts'

const nfs = { name: 'nfs', packages: ['nfs-common', 'rpcbind'], units: ['rpcbind.service'] }
const present = [{ extension: nfs, state: 'used' }]

t.test('a plan names packages and services, and leaves out a name that is in use', async t => {
  t.strictSame(planInstall(['nfs', 'zfs', nfs], present), [
    'To download and install: zfs; its services start',
    'To replace: nfs (nfs-common, rpcbind); that starts rpcbind.service',
  ])
  t.strictSame(planRemove(['nfs'], present), [
    'To remove: nfs (nfs-common, rpcbind); that stops rpcbind.service',
  ])
  t.throws(() => planRemove(['zfs'], present), /there is no extension zfs/)
})
