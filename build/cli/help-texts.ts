// The help adds to a command's own text its group, a page for each action, and what each deletes.
// host/help.test.ts demands these of every command.

/** The page of a command's action. Its examples are those of the command that use the action. */
export interface ActionPage {
  summary: string
  /** The text after `orlop COMMAND ACTION` in the usage line. */
  usage: string
  /** The flags to show, where `Flag.actions` does not tell. */
  flags?: readonly string[]
}

/** The groups of the overview, after those of the apps' verbs. */
export const GROUPS: readonly { title: string; about: string; names: readonly string[] }[] = [
  { title: 'servers', about: 'real machines, described by a folder cluster/', names: ['cluster'] },
  {
    title: 'virtual machines',
    about: 'on this computer',
    names:
      'up status ssh fleetctl halt reload suspend resume destroy console ssh-config network extension push'.split(
        ' ',
      ),
  },
  {
    title: 'images',
    about: 'the system itself',
    names: 'build validate inspect verify diff lock pxe'.split(' '),
  },
  {
    title: 'releases',
    about: 'updates that you sign and serve by hand',
    names: 'release channel keys serve'.split(' '),
  },
  { title: 'other', about: 'this program', names: 'doctor cache completion version'.split(' ') },
]

const page = (usage: string, summary: string, flags?: string): ActionPage => ({
  usage,
  summary,
  ...(flags !== undefined && { flags: flags.split(' ') }),
})

/** By command and action, in the order of the help. The action `''` is the command without one. */
export const ACTION_PAGES: Readonly<Record<string, Readonly<Record<string, ActionPage>>>> = {
  cluster: {
    status: page('[--json]', 'list the machines, and say what needs a person'),
    ssh: page('NAME [COMMAND]...', 'open a shell or run a command on a machine'),
    apply: page('[--rotate]', 'give the machines your changes of the folder: logins, firewall, user-data'),
    update: page(
      '[--now] [--back | --retry]',
      "roll out this computer's Orlop and the newest fixes, or roll back",
    ),
    create: page(
      '[NAME=]DESTINATION... [--deploy FILE [--route HOST=SERVICE]...]',
      'ERASE rented servers, and make a cluster of them',
    ),
    add: page('[NAME=]DESTINATION...', 'ERASE more servers, and add them to the cluster'),
    remove: page('NAME [--lose-data]', 'take a machine out of the cluster, and DELETE its data'),
    fleetctl: page('COMMAND [ARGUMENT]...', 'run any command of fleetctl, such as those for units'),
    'ssh-config': page('', 'print the machines for your own ssh, scp, rsync or editor'),
    rekey: page('', 'give the machines a new root key, when the old one or its passphrase is lost'),
    iso: page('[--ssh-key FILE]...', 'build a disc, for servers that allow no kexec'),
  },
  network: {
    status: page('[--json]', 'list the machines at the switch, and the faults'),
    partition: page('NAME... -- NAME...', 'split the machines into groups that cannot reach one another'),
    cut: page('FROM TO', 'drop the traffic from one machine to another'),
    slow: page('FROM TO [--delay MS] [--jitter MS] [--drop RATIO]', 'delay or lose a part of that traffic'),
    heal: page('', 'end all faults'),
  },
  extension: {
    install: page('NAME... [--machine NAME]...', 'build extensions, and install them on virtual machines'),
    remove: page(
      'NAME... [--machine NAME]...',
      'stop extensions, and take them off virtual machines',
      'machine json dry-run yes',
    ),
    build: page(
      'NAME [--package PACKAGE]... [--version X.Y.Z]',
      "build an extension's file, for any machine",
    ),
  },
  keys: {
    show: page('[--json]', 'list the keys, and say which private ones are here', 'keys with json'),
    init: page('[--root-keys N] [--threshold N]', 'create the keys, before the first release'),
    add: page('ROLE...', 'add a key for root, release or channel'),
    rotate: page('KEY|ROLE...', 'replace keys by new ones'),
    revoke: page('KEY...', 'withdraw keys'),
    renew: page('[--days N]', 'extend the same keys'),
    sign: page('[--with DIRS]', 'add a root signature to a change that waits for one'),
    passphrase: page('[KEY]...', 'change the passphrase of private keys'),
    'secure-boot': page('[NAME]', 'create your own keys for Secure Boot', 'keys passphrase-file json'),
  },
  serve: {
    '': page(
      '--data DIR [--release DIR]...',
      'run the server',
      'data listen tls-cert tls-key release url secret-file hook',
    ),
    token: page(
      'NAME --data DIR [--role ROLE | --remove] | --list --data DIR',
      "create, list or revoke the tokens for the server's page and API",
      'data role list json remove',
    ),
    export: page('[FILE] --data DIR', 'write the groups and machines to a file, or to stdout', 'data'),
    import: page('FILE --data DIR', 'fill a new server from an export', 'data'),
    fake: page(
      '[--server URL] [--machines N]',
      'simulate machines, to try a roll-out',
      'server machines failing speed',
    ),
  },
  cache: {
    show: page('[--json]', 'show the sizes by kind, and the limit'),
    prune: page('[--max SIZE] [--dry-run]', 'free space'),
  },
}

const NOTHING = 'Nothing.'
const YOURS = 'Only what your own command deletes.'
const ERASES = `EVERYTHING ON THE DISKS that the plan names: by default those below / and /boot of each server.
It asks first, and erases no server before all have passed a trial boot.`
const OLD_SLOT = "A machine's older system is overwritten by the new one, and the running one stays. No data."
const KEYS_STAY =
  'No file. Machines stop trusting the old key once the change is published, and with it all that only it has signed.'
const CACHE = 'Entries of the cache, when it grows beyond ORLOP_CACHE_MAX.'

/** The things that each command or action deletes or overwrites. One whose effect is `reads` needs no line. */
export const DELETES: Readonly<Record<string, string>> = {
  'cluster create': ERASES,
  'cluster add': ERASES,
  'cluster remove': `ALL DATA OF THE MACHINE: it is reset, and loses its volumes, images, logs and the backups that it keeps.
It refuses the home of an app's data, unless you give --lose-data; move the app first.
The last machine takes the cluster with it, and only off-site backups stay.
A machine that does not answer is only shut out: erase its disk at the provider.`,
  'cluster apply': `Logins that you took out of authorized_keys. With --rotate, the mesh's old secret and the builder's old keys.
Files, units, users and extensions that you took out of the folder stay on the machines.`,
  'cluster rekey': "The machines' trust in the old root key. No private key of yours, and no data.",
  'cluster update': `${OLD_SLOT}\nReleases that no machine runs, once there are three newer ones.`,
  'cluster ssh': YOURS,
  'cluster fleetctl': "What fleetctl's command deletes: `orlop cluster fleetctl help COMMAND` says that.",
  'cluster iso':
    'An earlier disc of the same name in out/ is replaced. The disc erases nothing when it starts.',
  up: `No disk of a machine. ${CACHE}`,
  ssh: YOURS,
  fleetctl: "What fleetctl's command deletes: `orlop fleetctl help COMMAND` says that.",
  console: 'Only what you type there deletes.',
  halt: 'No disk. With --force, what the machines have not yet written to it is lost.',
  reload: 'No disk. With --force, what the machines have not yet written to it is lost.',
  suspend: NOTHING,
  resume: 'The saved memory of a machine, once that runs again.',
  destroy: `THE VIRTUAL MACHINES WITH THEIR DISKS, and so all apps, data and backups on them. Without NAME, all of them.
The cluster's secret goes with its last machine. It never touches real servers.`,
  'network partition': NOTHING,
  'network cut': NOTHING,
  'network slow': NOTHING,
  'network heal': NOTHING,
  'extension install': 'An earlier build of the extension on the machines is replaced. No data.',
  'extension remove': "The extension's programs, and its links in /etc. Your files in /etc and /var stay.",
  'extension build': 'An earlier file of the same name is replaced.',
  push: OLD_SLOT,
  build: `An earlier image of the same name in out/, once the new one is complete. ${CACHE}`,
  lock: 'The locks in image/ are overwritten.',
  pxe: 'Nothing here. A machine that boots from it does what its user-data says, which may erase disks.',
  release:
    'Local trial releases that no other channel offers, once there are three newer ones. Nothing on a mirror.',
  channel: 'No file. --remove ends the offer of a release, and --revoke does so FOR GOOD, in all channels.',
  'keys show': NOTHING,
  'keys init': 'Nothing: it refuses a folder that has keys.',
  'keys add': NOTHING,
  'keys rotate': KEYS_STAY,
  'keys revoke': KEYS_STAY,
  'keys renew': NOTHING,
  'keys sign': NOTHING,
  'keys passphrase': "The keys' files are rewritten, so the old passphrase opens only your copies of them.",
  'keys secure-boot': 'Nothing: it refuses a folder that has keys.',
  serve: 'No release. Groups and machines only when an administrator removes them.',
  'serve token': 'With --remove, that token. Otherwise nothing.',
  'serve export': 'An earlier FILE is replaced.',
  'serve import': 'Nothing: it refuses a server that has groups or machines.',
  'serve fake': 'Nothing, but its machines count in the roll-outs of that server. Use one for trials.',
  'cache prune': `Unused entries that can be made again offline. With --max also downloads, which the mirrors may have dropped.
Never what a machine or a running command uses, and nothing in out/.`,
}
