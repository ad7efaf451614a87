import type { Case } from './case.ts'

const UNTIL = 'drop-in 20-cloudinit.conf, until the next boot'
const section = (name: string, more: string): string => `coreos:\n  ${name}:\n${more}`
const environment = (...lines: string[]): string =>
  `[Service]\n${lines.map(line => `Environment="${line}"\n`).join('')}`

/** The sections of coreos that set programs up. */
export const SERVICES: Case[] = [
  {
    name: 'etcd2',
    config: section('etcd2', '    name: a\n    discovery: https://d/x\n'),
    plan: [`unit etcd2.service: ${UNTIL}`],
    contents: { 'etcd2.service/20-cloudinit.conf': environment('ETCD_DISCOVERY=https://d/x', 'ETCD_NAME=a') },
  },
  {
    name: 'restrictions of etcd2, also those that are false',
    config: section('etcd2', '    client-cert-allowed-hostname: a.test\n    enable-v2: false\n'),
    plan: [`unit etcd2.service: ${UNTIL}`],
    contents: {
      'etcd2.service/20-cloudinit.conf': environment(
        'ETCD_CLIENT_CERT_ALLOWED_HOSTNAME=a.test',
        'ETCD_ENABLE_V2=false',
      ),
    },
  },
  {
    name: 'extensions',
    config: 'coreos:\n  extensions: [nfs, tree]\n',
    plan: ['start orlop-extension@nfs.service', 'start orlop-extension@tree.service'],
  },
  {
    name: 'a file where an extension is named',
    config: 'coreos:\n  extensions:\n    - ./nfs.ext\n',
    findings: ['line 4:7: error: invalid value ./nfs.ext'],
  },
  { name: 'etcd2 without anything', config: section('etcd2', '    name:\n') },
  {
    name: 'numbers and truths as they stand',
    config: section('etcd2', '    heartbeat-interval: 0100\n    debug: yes\n'),
    plan: [`unit etcd2.service: ${UNTIL}`],
    contents: {
      'etcd2.service/20-cloudinit.conf': environment('ETCD_DEBUG=true', 'ETCD_HEARTBEAT_INTERVAL=64'),
    },
  },
  {
    name: 'quotes, backslashes, and per cent but for specifiers',
    config: section('etcd2', `    name: 'a"b\\c%H%%i 5%, %20'\n`),
    plan: [`unit etcd2.service: ${UNTIL}`],
    contents: { 'etcd2.service/20-cloudinit.conf': environment('ETCD_NAME=a\\"b\\\\c%H%%i 5%%, %%20') },
  },
  {
    name: 'cors',
    config: section('etcd2', '    cors: "*"\n'),
    plan: [`unit etcd2.service: ${UNTIL}`],
    contents: { 'etcd2.service/20-cloudinit.conf': environment('ETCD_CORS=*') },
  },
  ...['on', 'off', 'readonly'].map(proxy => ({
    name: `proxy ${proxy}`,
    config: section('etcd2', `    proxy: ${proxy}\n`),
    plan: [`unit etcd2.service: ${UNTIL}`],
    contents: { 'etcd2.service/20-cloudinit.conf': environment(`ETCD_PROXY=${proxy}`) },
  })),
  {
    name: 'another proxy',
    config: section('etcd2', '    proxy: maybe\n'),
    plan: [`unit etcd2.service: ${UNTIL}`],
    findings: ['line 4:12: error: invalid value maybe'],
  },
  {
    name: 'a token that nobody has put in',
    config: section('etcd2', '    discovery: https://discovery.etcd.io/<token>\n'),
    plan: [`unit etcd2.service: ${UNTIL}`],
    findings: [
      'line 4:5: warning: discovery: https://discovery.etcd.io/<token> is not a token URL: replace it with the URL of your token',
    ],
  },
  {
    name: 'a flag that etcd never had',
    config: section('etcd2', '    nmae: a\n'),
    findings: ['line 4:5: warning: unrecognized key "nmae": did you mean "name"?'],
  },
  {
    name: 'etcd of old',
    config: section(
      'etcd',
      '    addr: 10.0.0.1:4001\n    peer-addr: 10.0.0.1:7001\n    discovery: https://d/x\n',
    ),
    plan: [`unit etcd.service: ${UNTIL}`],
    findings: [
      'line 3:3: warning: deprecated key "etcd" (settings of etcd 0.4 are translated where possible; use etcd2)',
    ],
    contents: {
      'etcd.service/20-cloudinit.conf': environment(
        'ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.1:4001',
        'ETCD_DISCOVERY=https://d/x',
        'ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.1:7001',
      ),
    },
  },
  {
    name: 'fleet',
    config: section('fleet', '    public-ip: 10.0.0.1\n    metadata: role=web\n    verbosity: 2\n'),
    plan: [`unit fleet.service: ${UNTIL}`],
    contents: {
      'fleet.service/20-cloudinit.conf': environment(
        'FLEET_METADATA=role=web',
        'FLEET_PUBLIC_IP=10.0.0.1',
        'FLEET_VERBOSITY=2',
      ),
    },
  },
  {
    name: 'fleet with an interval',
    config: section('fleet', '    engine-reconcile-interval: 2.5\n'),
    plan: [`unit fleet.service: ${UNTIL}`],
  },
  {
    name: 'fleet with no interval',
    config: section('fleet', '    engine-reconcile-interval: soon\n'),
    findings: ['line 4:32: warning: incorrect type for "engine-reconcile-interval" (want float64)'],
  },
  {
    name: 'flannel',
    config: section('flannel', '    interface: eth1\n    etcd-prefix: /n\n'),
    plan: ['file /run/flannel/options.env 0644, 43 bytes'],
    contents: { '/run/flannel/options.env': 'FLANNELD_ETCD_PREFIX=/n\nFLANNELD_IFACE=eth1' },
  },
  {
    name: 'the password of locksmith',
    config: section('locksmith', `    etcd-username: joe\n    etcd-password: 'a "$b" %H%%'\n`),
    plan: ['file /etc/coreos/locksmithd.service.env 0600, 41 bytes', `unit locksmithd.service: ${UNTIL}`],
    contents: {
      '/etc/coreos/locksmithd.service.env': 'LOCKSMITHD_ETCD_PASSWORD="a \\"\\$b\\" %H%"\n',
      'locksmithd.service/20-cloudinit.conf': `${environment('LOCKSMITHD_ETCD_USERNAME=joe')}EnvironmentFile=/etc/coreos/locksmithd.service.env\nEnvironmentFile=-/etc/coreos/update.conf\n`,
    },
  },
  {
    name: 'the passwords of fleet',
    config: section('fleet', '    etcd-servers: http://joe:a@h:1\n    etcd-password: b\n'),
    plan: ['file /etc/coreos/fleet.service.env 0600, 58 bytes', `unit fleet.service: ${UNTIL}`],
    contents: {
      '/etc/coreos/fleet.service.env': 'FLEET_ETCD_SERVERS=http://joe:a@h:1\nFLEET_ETCD_PASSWORD=b\n',
      'fleet.service/20-cloudinit.conf':
        '[Service]\nEnvironmentFile=/etc/coreos/fleet.service.env\nEnvironmentFile=-/etc/default/fleet\n',
    },
  },
  {
    name: 'the password of flannel',
    config: section('flannel', '    etcd-endpoints: http://a\n    etcd-password: b\n'),
    plan: ['file /run/flannel/options.env 0600, 57 bytes'],
  },
  {
    name: 'locksmith',
    config: section(
      'locksmith',
      '    endpoint: http://10.0.0.1:2379\n    window-start: Thu 04:00\n    window-length: 1h30m\n',
    ),
    plan: [`unit locksmithd.service: ${UNTIL}`],
    contents: {
      'locksmithd.service/20-cloudinit.conf': environment(
        'LOCKSMITHD_ENDPOINT=http://10.0.0.1:2379',
        'REBOOT_WINDOW_START=Thu 04:00',
        'REBOOT_WINDOW_LENGTH=1h30m',
      ),
    },
  },
  {
    name: 'a window without a day',
    config: section('locksmith', '    window-start: "4:00"\n    window-length: 1h\n'),
    plan: [`unit locksmithd.service: ${UNTIL}`],
  },
  {
    name: 'a window that never closes',
    config: section('locksmith', '    window-start: "4:00"\n    window-length: 24h\n'),
    plan: [`unit locksmithd.service: ${UNTIL}`],
    findings: [
      'line 3:3: warning: locksmithd will refuse these settings: reboot window: a length of 24h would never close; it must be less than a day',
    ],
  },
  {
    name: 'a window that begins never',
    config: section('locksmith', '    window-start: noon\n'),
    plan: [`unit locksmithd.service: ${UNTIL}`],
    findings: ['line 4:19: error: invalid value noon'],
  },
  {
    name: 'a window of no length',
    config: section('locksmith', '    window-length: long\n'),
    plan: [`unit locksmithd.service: ${UNTIL}`],
    findings: ['line 4:20: error: invalid value long'],
  },
  {
    name: 'best-effort',
    config: section('update', '    reboot-strategy: best-effort\n'),
    plan: [
      'in /etc/coreos/update.conf: REBOOT_STRATEGY=best-effort',
      'unit locksmithd.service: unmasked, until the next boot',
      'restart locksmithd.service',
    ],
    findings: ['line 4:5: warning: best-effort is no longer supported: use etcd-lock or reboot'],
  },
  ...['etcd-lock', 'reboot'].map(strategy => ({
    name: strategy,
    config: section('update', `    reboot-strategy: ${strategy}\n`),
    plan: [
      `in /etc/coreos/update.conf: REBOOT_STRATEGY=${strategy}`,
      'unit locksmithd.service: unmasked, until the next boot',
      'restart locksmithd.service',
    ],
  })),
  ...['off', '"off"', 'false'].map(strategy => ({
    name: `no restarts: ${strategy}`,
    config: section('update', `    reboot-strategy: ${strategy}\n`),
    plan: [
      'in /etc/coreos/update.conf: REBOOT_STRATEGY=off',
      'unit locksmithd.service: masked, until the next boot',
      'stop locksmithd.service',
    ],
  })),
  {
    name: 'another strategy',
    config: section('update', '    reboot-strategy: never\n'),
    plan: [
      'in /etc/coreos/update.conf: REBOOT_STRATEGY=never',
      'unit locksmithd.service: unmasked, until the next boot',
      'restart locksmithd.service',
    ],
    findings: ['line 4:22: error: invalid value never'],
  },
  {
    name: 'group and server',
    config: section('update', '    group: beta\n    server: https://u/v1/update/\n'),
    plan: [
      'in /etc/coreos/update.conf: GROUP=beta SERVER=https://u/v1/update/',
      'restart update-engine.service',
    ],
  },
  {
    name: 'where updates are',
    config: section('update', '    mirror: https://u\n    download-rate: 500k\n'),
    plan: [
      'in /etc/coreos/update.conf: DOWNLOAD_RATE=500k MIRROR=https://u',
      'restart update-engine.service',
    ],
  },
  {
    name: 'values that the agent refuses',
    config: section('update', '    mirror: u.example\n    download-max: lots\n    target: 1.4\n'),
    plan: [
      'in /etc/coreos/update.conf: DOWNLOAD_MAX=lots MIRROR=u.example TARGET=1.4',
      'restart update-engine.service',
    ],
    findings: [
      'line 4:13: warning: invalid value u.example: mirror must be an address that begins with https:// or http://',
      'line 5:19: warning: invalid value lots: download-max must be a number of bytes, as 500000 or 500k',
      'line 6:13: warning: invalid value 1.4: target must be a version or a prefix that ends with a dot (did you mean "1.4."?)',
    ],
  },
  {
    name: 'the login of the mirror',
    config: section('update', '    download-user: bob\n    download-password: "a $b #c"\n'),
    plan: [
      'in /etc/coreos/update.conf: DOWNLOAD_PASSWORD=(hidden) DOWNLOAD_USER=bob',
      'restart update-engine.service',
    ],
  },
  {
    name: 'oem',
    config: section('oem', '    id: ami\n    name: Amazon EC2\n    version-id: 1.0\n'),
    plan: ['file /etc/oem-release 0644, 70 bytes'],
    contents: {
      '/etc/oem-release': 'ID=ami\nVERSION_ID=1.0\nNAME="Amazon EC2"\nHOME_URL=""\nBUG_REPORT_URL=""\n',
    },
  },
  { name: 'oem without id', config: section('oem', '    name: x\n') },
  {
    name: 'units of people come before those made up',
    config: 'coreos:\n  etcd2:\n    name: a\n  units:\n    - name: etcd2.service\n      command: start\n',
    plan: ['unit etcd2.service: as it is', `unit etcd2.service: ${UNTIL}`, 'start etcd2.service'],
  },
]
