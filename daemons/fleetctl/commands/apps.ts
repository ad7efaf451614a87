import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { FlagSpec } from '#lib/cli/flags.ts'
import type { Command, Context } from '../command.ts'
import { Failure } from '../io.ts'
import { ALERT_COMMANDS } from './apps-alerts.ts'
import { BACKUP_COMMANDS } from './apps-backups.ts'
import { DNS_COMMAND } from './apps-dns.ts'
import { DRAIN_COMMANDS } from './apps-drain.ts'
import { flag, list, YES } from './apps-flags.ts'
import { LOGIN_COMMANDS } from './apps-logins.ts'
import { LOGS_COMMAND } from './apps-logs.ts'
import { MAINTENANCE_COMMAND } from './apps-maintenance.ts'
import { REACH_COMMANDS } from './apps-reach.ts'
import { ROUTE_FLAGS } from './apps-routes.ts'
import { SSH_PORT } from './there.ts'

const NO_BLOCK = flag('no-block', 'do not wait for the end')
const ABANDON = list(
  ['abandon'],
  'DATA',
  'a volume or path that services may start without; it is not deleted',
)
const INSIDE: readonly FlagSpec[] = [
  {
    names: ['user', 'u'],
    type: 'string',
    placeholder: 'USER',
    usage: "as USER[:GROUP], in place of the service's",
  },
  { names: ['no-tty', 'T'], type: 'bool', usage: 'give the command no terminal, although you have one' },
  SSH_PORT,
]
const JSON_FLAG = flag('json', 'print JSON')

const DESCRIBED: readonly Omit<Command, 'run'>[] = [
  {
    name: 'deploy',
    effect: 'changes',
    summary: 'Run a Compose file on the cluster, or change the app that it made',
    usage: '[FILE...]',
    description: `Shows a plan, asks, and rolls the services out by their health. If one fails, all roll back.
The roll-out goes on without this command. Without FILE it takes the Compose file of this folder.

fleetctl deploy compose.yaml
fleetctl deploy --scale web=3 --yes
fleetctl deploy --route shop.example.com=web          # HTTPS on every machine
fleetctl deploy --print                               # the units; needs no cluster
fleetctl deploy --home core-03 --restore shop.tar     # with the data of an export`,
    flags: [
      list(['file', 'f'], 'FILE', 'a Compose file, like FILE'),
      {
        names: ['project-name', 'p'],
        type: 'string',
        placeholder: 'NAME',
        usage: "the app's name; default: as in Compose",
      },
      list(['profile'], 'NAME', 'a profile of Compose'),
      list(['env-file'], 'FILE', 'variables for Compose, in place of .env'),
      list(['scale'], 'SERVICE=N', 'instances of a service; remembered until SERVICE='),
      list(['tag'], 'SERVICE=TAG', "a tag or @digest in place of the file's; remembered until SERVICE="),
      list(
        ['auto-update'],
        'SERVICES',
        'install their newer images, or all; off ends the checks; remembered until --auto-update=',
      ),
      list(['data'], 'PATH', 'a mounted path that is data and starts as a copy; remembered'),
      list(['empty-data'], 'PATH', 'a mounted path that becomes data without its content here'),
      list(['send'], 'PATH', 'a mounted path that was data, and is sent read-only from now on'),
      ABANDON,
      list(['share'], 'DATA', 'a volume or path that services may write although another app does'),
      ...ROUTE_FLAGS,
      { names: ['home'], type: 'string', placeholder: 'MACHINE', usage: "the machine for the app's data" },
      {
        names: ['restore'],
        type: 'string',
        placeholder: 'FILE',
        usage: 'with --home: start with this export',
      },
      flag('empty', 'with --home: start there without the old data'),
      flag('no-backup', 'make no backup of the data first'),
      flag('pull', "resolve the images' tags again"),
      flag('dry-run', 'stop after the plan, for which no image is pulled or built'),
      flag('print', 'print the units of revision 1, and ask no cluster'),
      flag('json', 'with --print: print JSON, with the requests to Docker and their secrets'),
      YES,
      NO_BLOCK,
    ],
  },
  {
    name: 'redeploy',
    effect: 'changes',
    summary: 'Give an app new images, without its Compose file',
    usage: 'APP [SERVICE=TAG...]',
    description: `Shows a plan, asks, and rolls out as deploy does. Only services whose image changes restart, after their jobs.
Services with one image change together. Later deploys keep the tag, until deploy --tag SERVICE= or another image in the file.

fleetctl redeploy shop                  # resolves all tags again
fleetctl redeploy shop web=sha-4f2a     # another tag of the same repository, or @sha256:DIGEST`,
    flags: [
      flag('no-backup', 'make no backup of the data first'),
      flag('dry-run', 'stop after the plan, for which no image is pulled'),
      YES,
      NO_BLOCK,
    ],
  },
  {
    name: 'apps',
    effect: 'reads',
    summary: 'List the apps, or show the services of one',
    usage: '[APP [REVISION]]',
    description: `With APP it also says why a service is down, why the last roll-out failed, and what each revision has changed.
Each job has its next time and its last five runs.

fleetctl apps
fleetctl apps shop
fleetctl apps shop 3     # the services, ports and routes of revision 3`,
    flags: [JSON_FLAG],
  },
  {
    name: 'rollback',
    effect: 'changes',
    summary: 'Roll an app back to an earlier revision',
    usage: 'APP [REVISION]',
    description: `Rolls out the revision that ran before, or rolls back a roll-out in progress. Data is not rolled back.
It shows the plan first, and asks on a terminal. fleetctl apps APP shows what each revision has changed.

fleetctl rollback shop
fleetctl rollback shop 3`,
    flags: [ABANDON, ...CONSENT_FLAGS, NO_BLOCK],
  },
  {
    name: 'undeploy',
    effect: 'changes',
    summary: 'Remove an app, but not its data',
    usage: 'APP',
    description:
      'The next deploy finds the data again.\n\nfleetctl undeploy shop\nfleetctl undeploy --delete-data shop',
    flags: [
      flag('delete-data', 'delete its volumes and folders too'),
      flag('dry-run', 'stop after the plan'),
      YES,
      NO_BLOCK,
    ],
  },
  LOGS_COMMAND,
  ...LOGIN_COMMANDS,
  ...DRAIN_COMMANDS,
  ...ALERT_COMMANDS,
  DNS_COMMAND,
  ...BACKUP_COMMANDS,
  ...REACH_COMMANDS,
  MAINTENANCE_COMMAND,
  {
    name: 'exec',
    effect: 'runs',
    summary: "Run a command in a service's container",
    usage: 'APP SERVICE COMMAND...',
    description: `Runs it in the first instance, by SSH. Input, terminal and exit status are passed on.

fleetctl exec shop db psql -U postgres
fleetctl exec -u root shop web sh
fleetctl exec shop db pg_dumpall -U postgres > shop.sql`,
    flags: [
      { names: ['index'], type: 'uint', placeholder: 'N', usage: 'in this instance; 0 takes any' },
      ...INSIDE,
    ],
    passesOn: true,
  },
  {
    name: 'run',
    effect: 'runs',
    summary: 'Run a job, or a command in a new container of a service',
    usage: 'APP SERVICE|JOB [COMMAND...]',
    description: `The container has the service's image, variables, files and data, but gets none of its requests. It is removed
when the command exits. The service need not run.

A job without a command or flag gets a run that is recorded like those of its schedule. Its lines and exit status are
passed on, and it goes on if you leave.

fleetctl run shop invoices
fleetctl run shop web rake db:migrate
fleetctl run -u root -e DEBUG=1 shop web sh`,
    flags: [list(['env', 'e'], 'NAME[=VALUE]', 'a variable; without a value, yours'), ...INSIDE],
    passesOn: true,
  },
  {
    name: 'export',
    effect: 'reads',
    summary: "Write an archive of an app's data",
    usage: 'APP [FILE]',
    description: `Writes a tar for deploy --restore, to stdout or to FILE, which appears only when it is whole.
Stop the services with data first, or their files may not fit together. With --at they may keep running.

fleetctl export shop shop.tar
fleetctl export --at 212 shop shop.tar
fleetctl export --live shop | gzip > shop.tar.gz`,
    flags: [
      {
        names: ['at'],
        type: 'string',
        placeholder: 'BACKUP',
        usage: 'export a backup: its number in fleetctl backups APP, or last',
      },
      flag('live', 'export although services with data run'),
      {
        names: ['output', 'o'],
        type: 'string',
        placeholder: 'FILE',
        usage: 'the same as the operand FILE',
      },
    ],
  },
]

/** The code of these commands is loaded only when one of them runs. */
export const APP_COMMANDS: readonly Command[] = DESCRIBED.map(command => ({
  ...command,
  async run(context: Context) {
    if (context.io.runApps === undefined) throw new Failure(`${command.name} is not available here`)
    return await context.io.runApps(command.name, context)
  },
}))
