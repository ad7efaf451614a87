import t from 'tap'
import { parseMounts, placeOn, upperPathOf } from './mounts.ts'

const MOUNTS = parseMounts(`31 30 253:1 / /state rw,noatime shared:2 - ext4 /dev/mapper/orlop-origin rw
30 1 253:0 / / ro shared:1 - erofs /dev/mapper/root ro
32 30 0:27 / /etc rw - overlay etc rw
33 30 253:1 /var /var rw - ext4 /dev/mapper/orlop-origin rw
34 30 253:1 /var/srv /srv rw - ext4 /dev/mapper/orlop-origin rw
35 33 254:16 / /var/lib/my\\040disk rw - xfs /dev/vdb rw
36 33 253:1 /var/old /var/hidden/below rw - ext4 /dev/mapper/orlop-origin rw
37 33 0:40 / /var/hidden rw - tmpfs tmpfs rw
38 30 253:1 /home /home rw - ext4 /dev/mapper/orlop-origin rw
39 38 254:32 / /home rw - ext4 /dev/vdc rw
40 30 253:1 /var/gone//deleted /mnt rw - ext4 /dev/mapper/orlop-origin rw
41 32 0:50 / /etc/vault/keys rw - tmpfs tmpfs rw
`)

t.test('a path is held only if all of it is on STATE', async t => {
  for (const [path, place] of [
    ['/var/lib/docker/volumes/x/_data', '/var/lib/docker/volumes/x/_data'],
    ['/srv', '/var/srv'],
    ['/srv/db', '/var/srv/db'],
    ['/state', '/'],
    ['/var/lib/my', '/var/lib/my'],
    ['/srv2', 'elsewhere'],
    ['/etc/app', 'elsewhere'],
    ['/var/lib/my disk', 'elsewhere'],
    ['/var/lib/my disk/db', 'elsewhere'],
    ['/var/lib', 'elsewhere'],
    ['/var/hidden/below', 'elsewhere'],
    ['/home/core', 'elsewhere'],
    ['/mnt', 'elsewhere'],
  ] as const) {
    const found = placeOn(MOUNTS, '253:1', path)
    t.equal(found.kind === 'held' ? found.path : found.kind, place, path)
  }
})

t.test("an app's data below /etc is read from the upper layer, if that has all of it", async t => {
  t.strictSame(placeOn(MOUNTS, '253:1', upperPathOf(MOUNTS, '/etc/ntfy')!), {
    kind: 'held',
    path: '/etc.upper/ntfy',
  })
  for (const path of ['/etc', '/etc/ssl', '/etc/ssh/keys', '/etc/vault', '/etc/vault/keys', '/var/log/app'])
    t.equal(upperPathOf(MOUNTS, path), undefined, path)
})
