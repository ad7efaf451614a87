// Two servers of a cloud that maps public addresses to private ones become a cluster, by the installed package. One is in
// rescue mode, with a temporary disk. The other is hardened: it has no tar, and runs nothing from /tmp or /var/tmp.
// It also has the least memory that is accepted, of which a crash kernel holds a part.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { installPackage, NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { BOOT_ID, DEPLOY_SITE, eventually, inOrder, restart, restartAndVisit, siteFile } from './lib/steps.ts'

/** It takes effect at the next boot. */
const HARDEN = `rm /usr/bin/tar
for folder in /tmp /var/tmp; do echo "$folder $folder none bind,noexec 0 0" >> /etc/fstab; done
sed -i 's/ quiet/& crashkernel=128M/' /boot/grub/grub.cfg`
/** Linux then has as much as on a server of Azure with 1 GiB. */
const SMALL_MIB = 884

t.setTimeout(0)

await t.test('on two servers', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  const order = { key: ann.user.publicKey, network: 'nat' } as const
  const rescued = await site.rent({ ...order, rescue: true })
  const hardened = await site.rent({ ...order, memoryMib: SMALL_MIB })
  const servers = [rescued, hardened]
  const create = ['create', rescued.dest, hardened.dest, '--quick', ...NO_BUILDER, ...DEPLOY_SITE]
  await ann.write(siteFile('one', servers.length))
  for (const server of servers) await server.untilLogin()
  await ann.ssh(hardened.dest, HARDEN)
  await restart(ann, hardened.dest)

  await inOrder(t, {
    async 'the servers are as they were ordered'(t) {
      for (const { dest, address, link } of servers) {
        const own = await ann.ssh(dest, 'ip -brief address')
        t.strictSame([own.includes(link.ownAddress), own.includes(address)], [true, false], own)
      }
      const disks = await ann.ssh(rescued.dest, 'lsblk -nro NAME,SERIAL,MOUNTPOINT')
      t.match(disks, /^vda server-1-rescue.*^vda3 +\/$.*^vdb server-1-disk0.*^vdb3$/ms)
      await t.rejects(ann.ssh(hardened.dest, 'tar --version'), /not found/)
      const memory = await ann.ssh(
        hardened.dest,
        'grep MemTotal /proc/meminfo; cat /sys/kernel/kexec_crash_size',
      )
      t.match(memory, /^MemTotal: +7\d{5} kB\n134217728$/, memory)
      const copy = '/var/tmp/true'
      await t.rejects(ann.ssh(hardened.dest, `cp /bin/true ${copy}; ${copy}`), /Permission denied/)
    },
    async 'the rescue system is not taken for the server'(t) {
      const { status, text } = await ann.type(create)
      t.equal(status, 1)
      t.match(text, /vdb.*--disk/s)
      t.notMatch(text, 'ERASES')
    },
    async 'the command installs on the named disk, and waits for the end of the rescue mode'(t) {
      const before = await ann.ssh(rescued.dest, BOOT_ID)
      // A person needs a while to find the button, and by then the rescue system has started again.
      const provider = async () => {
        await ann.sees(/Now end the rescue mode/)
        const isBack = async () => (await ann.ssh(rescued.dest, BOOT_ID)) !== before
        await eventually('the rescue system', isBack)
        await rescued.endRescue()
      }
      const [said] = await Promise.all([ann.said(...create, '--disk', 'core-01=vdb'), provider()])
      const plan = said.slice(0, said.indexOf('to go on'))
      t.match(plan, /ERASES vdb, [^\n]*server-1-disk0/)
      t.notMatch(plan, /ERASES [^\n]*server-1-rescue/)
      t.match(plan, /^core-01 .*203\.0\.113\.11/m, 'the plan names the public addresses')
      t.match(plan, /^core-02 .*203\.0\.113\.12/m)
      t.match(said, 'site.test does not point here yet: add A 203.0.113.11, A 203.0.113.12.')
    },
    async 'each serves the app after a restart'(t) {
      // The rescue system's host key has gone with its disk.
      await rm(join(ann.user.home, '.ssh/known_hosts'))
      await restartAndVisit(t, { site, operator: ann, word: 'one' }, servers)
    },
    async '`remove` names the public address'(t) {
      t.match(await ann.said('remove', 'core-02', '--dry-run'), 'DNS records for 203.0.113.12')
    },
  })
})
