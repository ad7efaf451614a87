import type { Command, Flag } from '../command.ts'
import { ARCH_FLAG } from './arch.ts'
import { KEY_FLAGS } from './operator.ts'

const GROWING = ['create', 'add']
const CHANGING = [...GROWING, 'remove', 'apply', 'rekey', 'update']
const BUILDING = ['create', 'update', 'iso']

export const CLUSTER_FLAGS: Record<string, Flag> = {
  cluster: {
    type: 'string',
    value: 'DIR',
    help: "the cluster's folder, which belongs in git (default: ORLOP_CLUSTER, else cluster/ here or above)",
    isCautious: true,
  },
  deploy: {
    type: 'string',
    value: 'FILE',
    help: 'create: deploy this Compose file; more flags of deploy follow --',
    actions: ['create'],
  },
  route: {
    type: 'string',
    value: 'HOST=SERVICE',
    help: 'create: serve a service by HTTPS; repeatable',
    multiple: true,
    actions: ['create'],
  },
  dns: {
    type: 'string',
    value: 'PROVIDER',
    help: "create: have the routes' names follow the machines, with CLOUDFLARE_API_TOKEN or HCLOUD_TOKEN",
    choices: ['cloudflare', 'hetzner'],
    actions: ['create'],
  },
  firewall: {
    type: 'boolean',
    help: 'create: close all ports but SSH, 80, 443, the mesh and those of --open and --deploy (default: ask)',
    actions: ['create'],
    isCautious: true,
  },
  'no-firewall': { type: 'boolean', help: 'create: leave every port public', actions: ['create'] },
  open: {
    type: 'string',
    value: 'PORT',
    help: 'create: --firewall, with 25, 51820/udp or "5432 from 198.51.100.0/24" open; repeatable',
    multiple: true,
    actions: ['create'],
    isCautious: true,
  },
  'ssh-key': {
    type: 'string',
    value: 'FILE',
    help: 'create, iso: public keys that may log in (default: yours that the servers list)',
    multiple: true,
    actions: ['create', 'iso'],
  },
  variant: {
    type: 'string',
    value: 'NAME',
    help: 'create, iso: the variant of a new cluster (default: metal for real hardware and discs)',
    actions: ['create', 'iso'],
  },
  arch: { ...ARCH_FLAG, help: `iso: ${ARCH_FLAG.help}`, actions: ['iso'] },
  disk: {
    type: 'string',
    value: 'NAME=DISK',
    help: "create, add: a server's disk, then others to erase, with commas (default: those of /)",
    multiple: true,
    actions: GROWING,
  },
  'boots-from-disk': {
    type: 'string',
    value: 'NAME',
    help: 'create, add: you have set this server to boot from the disk that gets Orlop; repeatable',
    multiple: true,
    actions: GROWING,
  },
  erase: {
    type: 'string',
    value: 'ADDRESS',
    help: 'create, add: erase this server without asking, which --yes does not do; one for each',
    multiple: true,
    actions: GROWING,
  },
  'way-back': {
    type: 'string',
    value: 'MINUTES',
    help: 'create, add: time after which a server that is not reached returns to its old system',
    default: '15',
    actions: GROWING,
    isCautious: true,
  },
  'boot-wait': {
    type: 'string',
    value: 'MINUTES',
    help: 'create, add: time that a server may take to start from its disk, before the others are spared',
    default: '20',
    actions: GROWING,
  },
  'dry-run': {
    type: 'boolean',
    help: `${CHANGING.join(', ')}, iso: show the plan, and change nothing`,
    actions: [...CHANGING, 'iso'],
    isCautious: true,
  },
  yes: {
    type: 'boolean',
    short: 'y',
    help: `${CHANGING.join(', ')}: do not ask`,
    actions: CHANGING,
  },
  'lose-data': {
    type: 'boolean',
    help: "remove: also a machine that has an app's data",
    actions: ['remove'],
  },
  rotate: {
    type: 'boolean',
    help: "apply: replace the mesh's secret and the builder's keys, after a login was revoked",
    actions: ['apply'],
  },
  overrule: {
    type: 'boolean',
    help: "apply, rekey: also a folder that has not seen a colleague's change",
    actions: ['apply', 'rekey'],
  },
  now: { type: 'boolean', help: 'update: restart the machines at once, one at a time', actions: ['update'] },
  back: {
    type: 'boolean',
    help: 'update: roll back to the release before',
    actions: ['update'],
    isCautious: true,
  },
  builder: {
    type: 'string',
    value: 'PLACE',
    help: 'create, update: who makes releases: a machine every night (cluster, the default), or the computer that runs update (here)',
    choices: ['cluster', 'here'],
    actions: ['create', 'update'],
  },
  locked: {
    type: 'boolean',
    help: 'build from the packages that came with Orlop, without the newest fixes',
    actions: BUILDING,
  },
  'no-rehearsal': {
    type: 'boolean',
    help: 'update: do not try the release in a virtual machine first',
    actions: ['update'],
  },
  retry: {
    type: 'boolean',
    help: 'update: take the packages again that the builder holds since a halt or --back',
    actions: ['update'],
  },
  quick: { type: 'boolean', help: 'compress faster, for a trial; the image is larger', actions: BUILDING },
  'passphrase-file': { ...KEY_FLAGS['passphrase-file']!, actions: [...BUILDING, 'remove', 'apply', 'rekey'] },
  json: { type: 'boolean', help: 'status: print JSON', actions: ['status'] },
}

export const CLUSTER_EXAMPLES: Command['examples'] = [
  [
    'npm run orlop -- cluster create root@203.0.113.5 root@203.0.113.9 admin@203.0.113.7 --deploy compose.yaml --route shop.example.com=web',
    'shows a plan, ERASES the servers, and serves the app by HTTPS; type it again after any interruption',
  ],
  [
    'npm run orlop -- cluster create root@203.0.113.5 --dns cloudflare --deploy compose.yaml --route shop.example.com=web',
    'also sets the DNS records, with the token in CLOUDFLARE_API_TOKEN, and waits for the certificate',
  ],
  [
    'npm run orlop -- cluster create root@203.0.113.5 --dry-run',
    'looks at the server and shows the plan, and changes nothing',
  ],
  ['npm run orlop -- cluster add root@203.0.113.20', 'takes one more server over'],
  ['npm run orlop -- cluster remove core-02', 'drains a machine and takes it out, or shuts a dead one out'],
  ['npm run orlop -- cluster remove core-02 --dry-run', 'says what would be deleted, and changes nothing'],
  ['npm run orlop -- cluster apply', 'applies your changes of the folder, such as a line in authorized_keys'],
  [
    'npm run orlop -- cluster rekey',
    'gives the machines a new root key, when the old one or its passphrase is lost',
  ],
  ['npm run orlop -- cluster status', 'lists the machines; exits with 1 if a person is needed'],
  [
    'npm run orlop -- cluster update',
    "rolls out this computer's Orlop and the newest fixes, one machine at a time",
  ],
  ['npm run orlop -- cluster update --back', 'rolls all machines back to the release before'],
  ['npm run orlop -- cluster ssh core-01 uptime', 'logs in; all words after the name are for ssh'],
  ['npm run orlop -- cluster fleetctl list-units', 'lists the units, through the first machine that answers'],
  ['npm run orlop -- cluster ssh-config', 'prints the machines for ~/.ssh/config'],
  [
    'npm run orlop -- cluster iso --ssh-key ~/.ssh/id_ed25519.pub',
    'builds a disc, for servers that allow no kexec',
  ],
]
