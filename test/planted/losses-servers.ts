import { edits, type Mistake } from '../lib/planted/bug.ts'

const CLUSTER = 'build/cluster'
const mistake = (name: string, test: string, file: string, from: string, to: string): Mistake => ({
  name: `orlop cluster: ${name}`,
  test: `${CLUSTER}/${test}.test.ts`,
  edits: edits(`${CLUSTER}/${file}.ts`, [from, to]),
})

/** Mistakes in the code that erases rented servers, and changes their cluster. */
export const SERVERS_LOSSES: readonly Mistake[] = [
  mistake(
    'disks are erased though the proof fails',
    'takeover',
    'host/takeover',
    'refuse(unreachablePairs(',
    'void (unreachablePairs(',
  ),
  {
    name: "orlop cluster: a database's port is opened, because it is published under another number",
    test: 'test/cli/firewall.test.ts',
    edits: edits(`${CLUSTER}/firewall.ts`, ['databaseAt(target)', 'databaseAt(published)']),
  },
  mistake(
    'a disk is found by its size alone',
    'takeover',
    'disks',
    'one.serial === id.serial : hasUuid',
    'true : hasUuid',
  ),
  mistake(
    'one --erase counts for all servers',
    'takeover',
    'host/grow',
    'unnamed.length === 0',
    'words.length > 0',
  ),
  mistake(
    'a copy of the root is erased',
    'plan',
    'block-devices',
    "device['maj:min'] === numbers",
    "device['maj:min'] === numbers || device.uuid === uuid",
  ),
  mistake(
    'the next server is erased though the last has not started from its disk',
    'host/takeover',
    'host/takeover',
    'refuse([describeFailure(error)!], await sendBack(',
    'void ([describeFailure(error)!], await String(',
  ),
  mistake(
    'a rescue system is taken for the server',
    'boot',
    'disks',
    'rival === undefined || isLoader',
    'true',
  ),
  mistake(
    'Orlop goes on a disk that the BIOS does not start',
    'boot',
    'disks',
    'if (isUefi) return []',
    'return []',
  ),
  mistake('a server that its host starts is erased', 'boot', 'plan', 'isBootSet ? [] : doubts', '[]'),
  mistake(
    'a findmnt that fails means that nothing is mounted',
    'boot',
    'facts',
    'said === undefined && ',
    '',
  ),
  mistake('half of a volume is erased', 'plan', 'disks', 'torn.length > 0', 'false'),
  mistake("the plan erases the cluster's own disk", 'plan', 'plan', 'one => one.id === id', '() => false'),
  mistake(
    "the server erases the cluster's own disk",
    'host/shell',
    'scripts/install',
    'and is not erased"; exit 1;',
    'and is not erased";',
  ),
  mistake('a value is not quoted', 'host/shell', 'script', 'shellQuote(String(part))', 'String(part)'),
  mistake("an app's home is reset", 'takeover', 'host/remove', 'options.losesData ? []', 'true ? []'),
  mistake(
    'a member goes while another is down',
    'takeover',
    'etcd',
    'unwell === undefined ? remove(going) : waiting',
    'remove(going)',
  ),
  mistake(
    'an old clone is applied',
    'takeover',
    'lineage',
    'return digestOf(folder.files) === digestOf(record.files)',
    'return true',
  ),
  mistake('the update server is not guarded', 'folder', 'user-data', 'ports: [String(UPDATE_PORT)],', ''),
  mistake(
    'etcd is founded while a machine is away',
    'folder',
    'survey',
    'history.length === 0 && cluster.every(isBlank)',
    'cluster.some(isBlank)',
  ),
  {
    ...mistake(
      'remove --dry-run --yes removes',
      'host/remove',
      'host/remove',
      'if (options.isDryRun) return\n  if (!options.isSure) await confirm(session, `',
      'if (!options.isSure) await confirm(session, `',
    ),
    grep: '/the plan says/',
  },
  {
    ...mistake(
      'an unreadable app counts as no home',
      'host/remove',
      'host/homes',
      ' || unreadable.length > 0',
      '',
    ),
    grep: '/home stays/',
  },
  {
    ...mistake(
      'a machine that has come back is reset',
      'host/remove',
      'host/remove',
      'if (answers !== answering(now).some(one => one.machine === machine))',
      'if (false)',
    ),
    grep: '/while it waits/',
  },
  {
    ...mistake('update --dry-run updates', 'host/update', 'host/update', 'if (options.isDryRun) return', ''),
    grep: '/a dry run shows/',
  },
  {
    ...mistake(
      'the release of a machine that is away is deleted',
      'host/update',
      'host/update',
      'running.length < cluster.length ? []',
      'false ? []',
    ),
    grep: '/a release stays/',
  },
  {
    ...mistake(
      'a restart follows one that has lost its etcd',
      'host/update',
      'host/update',
      'seen.etcd.hasMajority && ',
      '',
    ),
    grep: '/stops at the first/',
  },
  {
    ...mistake(
      "a colleague's reboot lock is broken",
      'host/machines',
      'host/machines',
      'one.seen.isHolding ? []',
      'false ? []',
    ),
    grep: '/only holders/',
  },
  {
    ...mistake(
      'keys are revoked without the root key at hand',
      'host/apply',
      'host/apply',
      "if (lack === undefined) return 'rotate'",
      "return 'rotate'",
    ),
    grep: '/keys that are needed/',
  },
  {
    ...mistake(
      'the nightly run overrules a pause',
      'nightly/host/night',
      'nightly/host/night',
      "if (group.rollout?.state !== 'paused') delete",
      'delete',
    ),
    grep: '/a pause holds/',
  },
  {
    ...mistake(
      'an offered release is deleted as a draft',
      'nightly/host/night',
      'host/releases',
      ' && !(await this.offered()).includes(draft)',
      '',
    ),
    grep: '/a mark that/',
  },
  {
    name: 'orlop: a dry run runs',
    test: 'build/cli/host/plan.test.ts',
    grep: '/a dry run prints/',
    edits: edits('build/cli/host/plan.ts', [
      "parsed.set('dry-run')",
      "parsed.set('dry-run') && !(parsed.set('yes') && command.name === 'destroy')",
    ]),
  },
]
