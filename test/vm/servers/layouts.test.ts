// Two servers whose disks are laid out otherwise than a cloud image's become a cluster, by the installed package: Debian 12
// on LVM, and a server whose BIOS starts another disk than that of its root. Both have a second card in a private network.

import t from 'tap'
import { installPackage, NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { DEPLOY_SITE, inOrder, restartAndVisit, siteFile } from './lib/steps.ts'

t.setTimeout(0)

await t.test('on two servers', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  const order = { key: ann.user.publicKey, secondCard: true }
  const old = await site.rent({ ...order, suite: 'bookworm', root: 'lvm', network: 'static' })
  const split = await site.rent({ ...order, root: 'split' })
  const servers = [old, split]
  await ann.write(siteFile('one', servers.length))
  for (const server of servers) await server.untilLogin()

  await inOrder(t, {
    async 'the servers are as they were ordered'(t) {
      t.match(await ann.ssh(old.dest, 'cat /etc/debian_version; uname -r'), /^12\.\d+\n6\.1\./)
      t.match(await ann.ssh(old.dest, 'cat /proc/modules'), /^virtio_pci /m)
      t.equal(await ann.ssh(old.dest, 'lvs --noheadings -o lv_dm_path'), '/dev/mapper/system-root')
      t.equal(await ann.ssh(old.dest, 'findmnt -no SOURCE /'), '/dev/mapper/system-root')
      t.match(await ann.ssh(old.dest, `ping -c 1 ${split.link.second.address}`), '1 received')
      t.equal(
        await ann.ssh(split.dest, 'findmnt -no SOURCE /boot; findmnt -no SOURCE /'),
        '/dev/vda3\n/dev/vdb1',
      )
    },
    async 'one command takes both over, the first before the second'(t) {
      const said = await ann.said('create', old.dest, split.dest, '--quick', ...NO_BUILDER, ...DEPLOY_SITE)
      t.match(said, /core-01 .*Debian GNU\/Linux 12.*ERASES vda.*core-02 .*ERASES vda.*ERASES vdb/s)
      t.match(said, /core-01: starting from its disk.*core-02: installing on vda/s)
      t.match(said, 'site runs revision 1')
      const onSecondDisk = 'lsblk -nro NAME,PTTYPE,FSTYPE /dev/vdb'
      t.equal(await ann.ssh(`core@${split.address}`, onSecondDisk), 'vdb', 'the old root is erased')
    },
    async 'each serves the app after a restart, and has its private network'(t) {
      await restartAndVisit(t, { site, operator: ann, word: 'one' }, servers)
      const ping = `sudo ping -c 1 -I ${old.link.second.address} ${split.link.second.address}`
      t.match(await ann.ssh(`core@${old.address}`, ping), '1 received')
    },
  })
})
