import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { FlagSpec } from '#lib/cli/flags.ts'
import type { Command } from '../command.ts'
import { flag, list, YES } from './apps-flags.ts'

const text = (name: string, placeholder: string, usage: string): FlagSpec => ({
  names: [name],
  type: 'string',
  placeholder,
  usage,
})
const ASKING = [YES, flag('dry-run', 'stop after the plan'), flag('no-block', 'do not wait for the end')]

export const BACKUP_COMMANDS: readonly Omit<Command, 'run'>[] = [
  {
    name: 'backups',
    effect: 'changes',
    summary: 'List the backups of apps, or change their settings',
    usage: '[APP]',
    description: `With the extension backup, the data of each app is backed up to another machine every 15 minutes.
With APP this lists that app's backups. The status is 1 if a backup is overdue.
A setting is for APP, or else for all apps. An empty value restores the default. A change shows its plan, and asks
on a terminal.

fleetctl backups
fleetctl backups --to s3:https://s3.example.com/shop --kit shop.kit   # with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
fleetctl backups --to sftp:backup@nas.example.com:shop --ssh-key key --known-hosts hosts --kit shop.kit
fleetctl backups shop --every 1h --skip cache
fleetctl backups shop --failover 5m   # on three machines; it loses the last writes, and so is off by default`,
    flags: [
      text('to', 'URL', 'the off-site place: s3:, sftp: or rest:; --to= ends the copies'),
      text('kit', 'FILE', 'write the password and the off-site place to FILE, for fleetctl recover FILE'),
      text('ssh-key', 'FILE', 'for sftp: a private key without a passphrase'),
      text('known-hosts', 'FILE', "for sftp: the server's host key"),
      text('every', 'TIME', 'the interval, 5m to 168h, or off; default: 15m'),
      text('offsite-every', 'TIME', 'the interval of the copies off-site; default: every backup is copied'),
      text(
        'failover',
        'TIME',
        'restore the app by itself when its home has been gone this long, 3m to 24h, or off',
      ),
      text('follow', 'on|off', "send PostgreSQL's log to the backup machine; default: on with --failover"),
      text(
        'keep',
        'LIST',
        'for how many hours, days, weeks and months a backup stays; default: 24h,7d,4w,6m',
      ),
      text('on', 'MACHINE', 'the backup machine; default: the other one with the most room'),
      list(['skip'], 'DATA', 'a volume or path of APP that is left out'),
      text(
        'pause',
        'TIME',
        'how long a backup may pause an app that gets no snapshot, 1s to 10m; default: 10s',
      ),
      flag('delete', 'delete all backups of APP, also off-site'),
      flag('delete-damaged', 'delete the copies that are listed as damaged, of APP or of all'),
      ...CONSENT_FLAGS,
      flag('json', 'print JSON'),
    ],
  },
  {
    name: 'backup',
    effect: 'changes',
    summary: 'Back an app up now',
    usage: 'APP',
    description: `Makes a backup while the app runs, and waits until the backup machine and the off-site place have it.

fleetctl backup shop
fleetctl backup --test shop`,
    flags: [
      flag('test', 'also start its databases on a copy of the new backup, and read all its backups'),
      ...CONSENT_FLAGS,
      flag('json', 'print JSON'),
    ],
  },
  {
    name: 'restore',
    effect: 'changes',
    summary: "Restore an app's data and revision from a backup",
    usage: 'APP [BACKUP]',
    description: `Shows a plan, asks, and goes on without this command. BACKUP is a number; the default is the newest.
The app stays on its home if that is up, and else goes to its backup machine. The present data is not lost.
A copy that is damaged is passed over for the next place.

fleetctl restore shop                     # after its machine has died
fleetctl restore shop 212                 # fleetctl backups shop lists the numbers
fleetctl restore shop 212 --data-only`,
    flags: [
      text('home', 'MACHINE', "the machine for the app's data"),
      flag('data-only', 'keep the revision that runs'),
      flag('allow-damaged', 'leave out the files that are damaged in every place, and name them'),
      ...ASKING,
    ],
  },
  {
    name: 'move',
    effect: 'changes',
    summary: "Move an app's data to another machine",
    usage: 'APP MACHINE',
    description: `Copies the data while the app runs, stops the services with data, copies what has changed, and starts them there.
Nothing is lost. It shows a plan, asks, and goes on without this command.

fleetctl move shop core-03`,
    flags: ASKING,
  },
  {
    name: 'recover',
    effect: 'changes',
    summary: 'Bring the apps, data and keys of a lost cluster to this new one',
    usage: 'KIT',
    description: `KIT is the file of fleetctl backups --kit FILE. This cluster must have no apps, and then takes the off-site place over.
It shows a plan and asks. After a failure, the same command goes on where it ended.
Without --trial it makes a trial real, and first replaces its data if the real cluster has left newer backups.
After a break-in use --before. It lists all that it brings back, leaves logins, alerts and certificates behind, and gives
the backups a new password and place. A backup's time can be forged, so --from is a copy of the old place as it was then.

fleetctl recover shop.kit
fleetctl recover shop.kit --home shop=core-02
fleetctl recover shop.kit --trial         # a drill, beside the real cluster
fleetctl recover shop.kit --before 2027-01-04T22:00:00Z --from $NEW/before --to $NEW/shop --kit new.kit`,
    flags: [
      list(
        ['home'],
        'APP=MACHINE',
        "the machine for an app's data; default: one of the same name, or with the most room",
      ),
      flag('trial', 'write nothing off-site, and leave alerts off. The apps do run'),
      text('before', 'TIME', 'take the last backups before TIME, such as 2027-01-04T22:00:00Z'),
      text('from', 'URL', 'with --before: the copy of the old place, which is only read'),
      text('to', 'URL', 'with --before: the new off-site place. Its new login also opens --from'),
      text('kit', 'FILE', 'with --before: write the new kit to FILE'),
      text('ssh-key', 'FILE', 'for sftp: a private key without a passphrase'),
      text('known-hosts', 'FILE', "for sftp: the server's host key"),
      ...ASKING,
    ],
  },
]
