// Machines of a cluster install extensions by name. One shares a folder, another mounts it, and a third installs the
// extension that its configuration lists.

import t from 'tap'
import { silent } from '#lib/progress.ts'
import { makeExtensions } from '../../../build/extensions/host/build.ts'
import { keysFolder } from '../../../build/release/host/keyring.ts'
import { machineFolder } from '../lib/guest.ts'
import { ROOT } from '../lib/image.ts'
import { keptCluster } from '../lib/kept.ts'
import { Releases } from '../lib/releases.ts'

/** Shares /var/shared with everybody in the cluster. */
const EXPORT = `
EXPORT {
  Export_Id = 1; Path = /var/shared; Pseudo = /shared; Protocols = 4; Access_Type = RW; Squash = None;
  FSAL { Name = VFS; }
}`
/** `OTHERS` prints the PIDs of daemons that an extension must not disturb. */
const OTHERS = 'systemctl show -P MainPID containerd docker etcd fleet sshd systemd-networkd'

t.setTimeout(0)
const { orlop, laboratory } = await keptCluster(t)
const version = (await orlop.said('core-01', '. /etc/os-release; echo $VERSION_ID')).trim()
const releases = await Releases.open(await machineFolder(t))
t.teardown(() => releases.close())
const sources = { root: ROOT, cache: laboratory.cache, keys: keysFolder(), progress: silent, version }
const extensions = await makeExtensions(['nfs', 'nfs-server', 'tree'], sources)
await releases.offer(version, parts => ({ ...parts, extensions }))
for (const name of ['core-01', 'core-02'])
  await orlop.said(name, `echo MIRROR=${releases.mirror} | sudo tee /etc/coreos/update.conf`)

t.test('one machine shares a folder', async t => {
  t.match(await orlop.said('core-01', 'sudo extensionctl install nfs-server'), /installed nfs-server/)
  await orlop.said(
    'core-01',
    `sudo mkdir -p /etc/ganesha /var/shared; echo greetings | sudo tee /var/shared/file; ` +
      `echo '${EXPORT.replaceAll('\n', ' ')}' | sudo tee /etc/ganesha/ganesha.conf; sudo systemctl start nfs-server`,
  )
  await orlop.until('the server to listen', async () =>
    (await orlop.said('core-01', 'ss -Hltn sport = :2049')).includes('LISTEN'),
  )
})

t.test('another one mounts it, and nothing else of that machine is restarted', async t => {
  const before = await orlop.said('core-02', OTHERS)
  t.match(await orlop.said('core-02', 'sudo extensionctl install nfs'), /installed nfs: .*nfs-common/)
  const address = /COREOS_PRIVATE_IPV4=(\S+)/.exec(await orlop.said('core-01', 'cat /etc/environment'))[1]
  await orlop.said('core-02', `sudo mkdir -p /run/shared; sudo mount -t nfs4 ${address}:/shared /run/shared`)
  t.match(await orlop.said('core-02', 'cat /run/shared/file'), 'greetings')
  await orlop.said('core-02', 'echo thanks | sudo tee /run/shared/answer; sudo umount /run/shared')
  t.match(await orlop.said('core-01', 'cat /var/shared/answer'), 'thanks')
  t.equal(await orlop.said('core-02', OTHERS), before)
})

t.test('a third one has what its cloud-config names', async t => {
  const config = [
    '#cloud-config',
    'coreos:',
    '  extensions: [tree]',
    '  update:',
    `    mirror: ${releases.mirror}`,
  ]
  await orlop.said(
    'core-03',
    `printf '%s\\n' '${config.join("' '")}' > it.yml && sudo coreos-cloudinit --from-file=it.yml`,
  )
  await orlop.until('the extension', async () => {
    const { text, status } = await orlop.run('ssh', 'core-03', '--', 'tree --version')
    return status === 0 && text.includes('tree v')
  })
  t.match(await orlop.said('core-03', 'extensionctl list'), /^tree /m)
})
