// User-data that starts flannel as it did on CoreOS, with no word about the mesh.

import t from 'tap'
import { STEPS } from './flannel.ts'
import { Lab } from './lab.ts'

const USER_DATA = `#cloud-config
coreos:
  etcd2:
    discovery: https://discovery.etcd.io/<token>
    advertise-client-urls: http://$public_ipv4:2379
    initial-advertise-peer-urls: http://$private_ipv4:2380
    listen-client-urls: http://0.0.0.0:2379
    listen-peer-urls: http://$private_ipv4:2380
  flannel:
    interface: $public_ipv4
  units:
    - name: etcd2.service
      command: start
    - name: flanneld.service
      command: start
      drop-ins:
        - name: 10-network.conf
          content: |
            [Service]
            ExecStartPre=/usr/bin/etcdctl set /coreos.com/network/config '{"Network":"10.1.0.0/16","Backend":{"Type":"vxlan"}}'
`

t.setTimeout(0)
const lab = await Lab.open(t)
await lab.orlop.shown('up', '--instances', '2', '--user-data', await lab.save('user-data', USER_DATA))

for (const [name, run] of STEPS) t.test(name, t => run(t, lab))
