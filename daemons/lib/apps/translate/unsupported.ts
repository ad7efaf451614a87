// The keys that apps do not have, and what is lost without each: docs/apps-compose.md, "Refused".

import { TAKE_OUT } from './report.ts'

const SECOND_FILE = 'take it out in a second file, by !reset'

/** These only tune something, so an app works without them. */
const TUNING: readonly (readonly [string, string])[] = [
  ['cpu_count cpu_percent cpu_period cpu_quota', 'only cpus limits the processor'],
  ['cpu_rt_period cpu_rt_runtime', 'the container gets no real-time scheduling'],
  ['blkio_config', "the container's use of the disk has no limit or weight"],
  ['storage_opt', "the container's own files have no size limit"],
  ['mem_swappiness', "the kernel's default for swapping applies"],
  [
    'oom_kill_disable',
    'the kernel may kill the container when memory runs out; oom_score_adj makes that less likely',
  ],
  ['cgroup_parent', "the container is in the machine's usual slice, without that group's limits"],
  ['annotations', 'the runtime does not get them, and runc needs none'],
  ['isolation credential_spec', 'nothing is lost, since it is for Windows'],
  ['priority gw_priority', "the app's own network is the default route"],
]

/** These do work, so each has what is lost, and what does that work here. */
const WORKING: readonly (readonly [string, string, string])[] = [
  [
    'provider',
    'nothing creates that service, nor gives its variables to the others',
    'Create it yourself, and pass its address by environment',
  ],
  [
    'models',
    'no model is served, and the variables with its address are not set',
    'Run the model as a service, and pass its address by environment',
  ],
  [
    'use_api_socket',
    "the container has neither Docker's socket nor your logins",
    'Mount /var/run/docker.sock, which makes it root on all machines',
  ],
  [
    'external_links',
    'the names of those containers do not resolve',
    'Join an external network that both apps have',
  ],
  ['device_cgroup_rules', 'the container cannot open those devices', 'List them under devices'],
  [
    'mac_address',
    'each container gets a new MAC address, which breaks a licence or lease that is bound to one',
    'Use network_mode: host if it needs a fixed one',
  ],
  ['link_local_ips', 'the container does not have those addresses', "Use the service's name"],
  [
    'interface_name',
    'the interface is called eth0, or eth1 and so on',
    'Configure the program with that name',
  ],
]

/** `unsupported` returns the reason and the way out for a key that no reader takes. */
export function unsupported(key: string): [why: string, wayOut: string] {
  const has = ([keys]: readonly string[]): boolean => keys!.split(' ').includes(key)
  const [tuning, working] = [TUNING.find(has), WORKING.find(has)]
  if (tuning !== undefined) return [`this key is not supported. Without it ${tuning[1]}`, TAKE_OUT]
  if (working !== undefined)
    return [`this key is not supported. Without it ${working[1]}`, `${working[2]}, and then ${SECOND_FILE}`]
  return [
    'this key is not supported, and whatever Compose does for it would be lost',
    `Only if the app works without that, ${SECOND_FILE}`,
  ]
}
