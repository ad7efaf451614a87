// The help adds to a command's own text its group, and what it deletes. help.test.ts demands
// both of every command.

/** A part of the list of commands. */
export interface Group {
  title: string
  /** The things that the commands act on. */
  about: string
  names: readonly string[]
}

const group = (title: string, about: string, names: string): Group => ({
  title,
  about,
  names: names.split(' '),
})

/** Daily work comes first, in the list and in each group. `orlop --help` has the same groups. */
export const GROUPS: readonly Group[] = [
  group(
    'apps',
    'what runs from your Compose files',
    'deploy redeploy apps logs exec run port-forward cp rollback restart stop start maintenance undeploy login logout',
  ),
  group('data', "the apps' volumes and folders", 'backups backup restore move export recover'),
  group(
    'machines',
    'the cluster and its health',
    'dashboard alerts dns list-machines ssh drain undrain events',
  ),
  group(
    'units',
    'systemd unit files of your own',
    'list-units list-unit-files status journal why cat submit load start restart update stop unload destroy',
  ),
  group('other', 'this program', 'version fd-forward'),
]

const NOTHING = 'Nothing.'
const REPLACED = 'Containers that it replaces, with what they wrote outside their volumes and folders.'
const OLD_REVISIONS = 'Revisions before the last five, unless they are in use. No data.'
const YOURS = 'Only what your own command deletes.'

/** What each command deletes or overwrites. One whose effect is `reads` needs a line only if it does. */
export const DELETES: Readonly<Record<string, string>> = {
  deploy: `${REPLACED}\nThose of services that have left the file go too. ${OLD_REVISIONS}`,
  redeploy: `${REPLACED}\n${OLD_REVISIONS}`,
  rollback: `${REPLACED} No data.`,
  exec: YOURS,
  run: 'Its own container at the end, and what your command deletes: it has the real data.',
  'port-forward': NOTHING,
  cp: 'Files of the same names in the target are overwritten.',
  restart: 'For an app, what its containers wrote outside their volumes and folders. No data, and no unit.',
  stop: 'For an app, what its containers wrote outside their volumes and folders. No data, and no unit.',
  start: 'Nothing. --replace overwrites the text that the cluster has of a unit.',
  maintenance: NOTHING,
  undeploy: `The app's containers, revisions and routes, and the images that were sent for it.
With --delete-data also ITS VOLUMES AND FOLDERS, and the copies that moves and restores have set aside. Its backups stay.`,
  login: 'An earlier login for that registry is replaced.',
  logout: "The cluster's copy of that password. No image.",
  backups: `With --delete ALL BACKUPS OF THE APP, also off-site. With --delete-damaged the damaged copies.
After a shorter --keep, the backups that it no longer keeps. Otherwise nothing.`,
  backup: 'Older backups that the setting --keep no longer keeps, as each automatic backup does.',
  restore: `Nothing at once: the present data is renamed to PATH.orlop-old-N. That is deleted when the app runs, and
a backup that holds all of it has been read back.`,
  move: `Nothing at once: the data on the former home is renamed to PATH.orlop-old-N. That is deleted when the app runs,
and a backup that holds all of it has been read back.`,
  export: 'An earlier FILE is replaced, once the new one is whole.',
  recover: `Nothing on a new cluster. After a --trial, a run without it replaces the drill's data and keys, if the real
cluster has left newer backups.`,
  alerts: '--to and --ping replace the earlier URLs.',
  dns: `With --take the name's foreign A records. From then on the cluster deletes its own A records: those of a machine
that does not serve, and all of a name whose route has been gone for an hour. No other record.`,
  ssh: YOURS,
  drain:
    "The machine's containers whose work moves, with what they wrote outside their volumes and folders. No data.",
  undrain: 'The container of an instance that moves back. No data.',
  submit: 'Nothing. --replace overwrites the text that the cluster has of the unit.',
  load: 'Nothing. --replace overwrites the text that the cluster has of the unit.',
  update: 'The text that the cluster has of the unit is overwritten.',
  unload: "The unit's file on its machine. The cluster keeps the unit.",
  destroy:
    'The unit, from the cluster and from its machine. Files that it has written stay. For an app, see undeploy.',
  'fd-forward': NOTHING,
}
