// The survey of a machine of the cluster: one script that changes nothing.

import { DEPLOY_KEYS_FILE } from '#lib/apps/deploy-keys.ts'
import { describeFailure } from '#lib/errors.ts'
import { POLICY_FILE, type Policy, parsePolicy } from '#lib/firewall/policy.ts'
import { printable } from '#lib/printable.ts'
import { addressFamily } from '../../daemons/cloudinit/source/address.ts'
import { type OrlopVersion, readOrlopVersion } from '../version.ts'
import { ETCD_SETTINGS, isMemberSettings, type Member, type Node } from './etcd.ts'
import { decodeIdentity, IDENTITY_FILE, type Identity } from './identity.ts'
import { type Applied, newest } from './lineage.ts'
import { ORDER_FILE, type Order } from './order.ts'
import { after, jsonOf, linesOf, readSections, type Script, sectionsScript } from './script.ts'
import {
  BUILDER_FOLDER,
  COMMAND_FILE,
  DEPLOY_FOLDER,
  IMAGE_ROOT,
  RECORD_FILE,
  STORED_ROOT,
  UNFINISHED_FILE,
} from './scripts/places.ts'
import type { Machine } from './settings.ts'
import { readTrust, type Trust } from './trust.ts'
import { USER_DATA_FILE } from './user-data.ts'
import { reportedVersion } from './versions.ts'

export interface Seen {
  identity: Identity | undefined
  bootId: string
  version: string
  /** The Orlop that has built its system, from 0.5.0 on. */
  orlop?: OrlopVersion | undefined
  userData: string
  /** The secret of its user-data, with which it joined. Absent until it is configured. */
  secret: string | undefined
  /** The address with which it joined. */
  address: string | undefined
  /** Its firewall's policy, as the machine reads the file. Absent without one. */
  policy?: (Policy & { isDamaged?: true }) | undefined
  /** The text of its file of deploy keys. */
  deployKeys?: string
  record: Applied | undefined
  /** An `apply` has failed on it, or was cut off. */
  isUnfinished: boolean
  /** A command holds the reboot lock through it. */
  isHolding: boolean
  /** Absent unless it is set up to build. */
  order: Order | undefined
  trust?: Trust
  /** Its memory, and the size of STATE. */
  room: { memoryBytes: number; diskBytes: number }
  etcd: NonNullable<Node['seen']>
  /** These two are empty unless its etcd has a majority. */
  members: Member[]
  lockHolders: string[]
  /** All sections, also those that only `status` asks for. */
  sections: Readonly<Record<string, string>>
}

/** `Surveyed` is a machine with what it has answered, or with the reason why it has not. */
export type Surveyed = { machine: Machine } & (
  | { seen: Seen; trouble?: never }
  | { seen?: never; trouble: string }
)

export const CURL = "curl -sS --noproxy '*' --max-time 30"
export const ETCD = 'http://127.0.0.1:2379'
const LOCK_KEY = '/coreos.com/updateengine/rebootlock/semaphore'
const KEY_NOT_FOUND = 100

export const SURVEY_COMMANDS = {
  identity: `cat ${IDENTITY_FILE}`,
  bootId: 'cat /proc/sys/kernel/random/boot_id',
  version: '. /etc/os-release && echo "$VERSION_ID"',
  orlop: 'grep ^ORLOP_ /etc/os-release',
  userData: `cat ${USER_DATA_FILE}`,
  mesh: 'cat /etc/orlop/mesh.json',
  // The line break tells an empty file from a missing one.
  policy: `[ ! -e ${POLICY_FILE} ] || { cat ${POLICY_FILE}; echo; }`,
  deployKeys: `cat ${DEPLOY_KEYS_FILE}`,
  lacksDeployShell: `[ -x ${DEPLOY_FOLDER}/shell ] || echo yes`,
  ownDeployUser: 'grep -o ^deploy: /etc/passwd',
  record: `cat ${RECORD_FILE}`,
  unfinished: `ls ${UNFINISHED_FILE}`,
  holding: `[ ! -e ${COMMAND_FILE} ] || flock -sn ${COMMAND_FILE} true || echo yes`,
  order: `cat ${BUILDER_FOLDER}/cluster/${ORDER_FILE}`,
  imageRoot: `cat ${IMAGE_ROOT}`,
  storedRoot: `cat ${STORED_ROOT}`,
  room: `sed -n 's/^MemTotal: *//p' /proc/meminfo; df -Pk /var/lib | awk 'END { print $2 }'`,
  settings: `cat ${ETCD_SETTINGS}`,
  etcd: 'systemctl is-active etcd.service',
  // After a read with a majority, the member has applied every change of the list.
  lock: `${CURL} '${ETCD}/v2/keys${LOCK_KEY}?quorum=true'`,
  // An etcd that hangs is waited for once.
  members: after('lock', `${CURL} -d '{}' ${ETCD}/v3/cluster/member/list`),
}

export const SURVEY: Script = sectionsScript('survey', SURVEY_COMMANDS)

/** `readSurvey` reads the output of `SURVEY`. */
export function readSurvey(output: string): Seen {
  const sections = readSections(output)
  const lock = jsonOf<{ node: { value: string }; errorCode: number }>(sections.lock)
  const members = membersOf(sections.members)
  const hasMajority = (lock?.node !== undefined || lock?.errorCode === KEY_NOT_FOUND) && members.length > 0
  const holders = jsonOf<{ holders: unknown }>(lock?.node?.value)?.holders
  const { secret, addresses } = jsonOf<{ secret: string; addresses: string[] }>(sections.mesh) ?? {}
  const record = jsonOf<Applied>(sections.record)
  const isRecord =
    Number.isInteger(record?.serial) && typeof record?.files === 'object' && record.files !== null
  const [memoryBytes = 0, diskBytes = 0] = linesOf(sections.room).map(
    line => Number.parseInt(line, 10) * 1024,
  )
  const order = jsonOf<Order>(sections.order)
  return {
    identity: decodeIdentity(sections.identity),
    bootId: (sections.bootId ?? '').trim(),
    version: reportedVersion(sections.version),
    orlop: readOrlopVersion(sections.orlop),
    userData: sections.userData ?? '',
    secret: /^[0-9a-f]{64}$/.test(`${secret}`) ? secret : undefined,
    address: addressFamily(`${addresses?.[0]}`) === 4 ? addresses![0] : undefined,
    policy: policyIn(sections.policy),
    deployKeys: sections.deployKeys ?? '',
    record: isRecord ? (record as Applied) : undefined,
    isUnfinished: Boolean(sections.unfinished),
    isHolding: Boolean(sections.holding),
    order: order?.orlop === undefined ? undefined : (order as Order),
    trust: readTrust(sections.imageRoot, sections.storedRoot),
    room: { memoryBytes, diskBytes },
    etcd: {
      settings: sections.settings ?? '',
      isRunning: /^activ(e|ating)$/m.test(sections.etcd ?? ''),
      hasMajority,
    },
    members: hasMajority ? members : [],
    lockHolders: hasMajority && Array.isArray(holders) ? holders.map(holder => printable(`${holder}`)) : [],
    sections,
  }
}

function policyIn(text = ''): Seen['policy'] {
  try {
    return text === '' ? undefined : parsePolicy(text, POLICY_FILE)
  } catch (error) {
    if (describeFailure(error) === undefined) throw error
    return { closed: true, open: [], isDamaged: true }
  }
}

function membersOf(text: string | undefined): Member[] {
  type Listed = { ID?: string; name?: string; peerURLs?: string[]; isLearner?: boolean }
  const listed = jsonOf<{ members: Listed[] }>(text)?.members
  return (Array.isArray(listed) ? listed : []).map(({ ID, name = '', peerURLs, isLearner }) => ({
    id: `${ID}`,
    name: printable(name),
    address: URL.parse(peerURLs?.[0] ?? '')?.hostname ?? '',
    isLearner: isLearner === true,
  }))
}

/** `answering` returns the machines that have answered. */
export function answering(cluster: readonly Surveyed[]): { machine: Machine; seen: Seen }[] {
  return cluster.flatMap(({ machine, seen }) => (seen === undefined ? [] : [{ machine, seen }]))
}

/** `speakerOf` returns the machine to ask etcd through. It has a majority, and if possible is a member that stays. */
export function speakerOf(
  cluster: readonly Surveyed[],
  leaving?: string,
): { machine: Machine; seen: Seen } | undefined {
  const rank = ({ machine, seen }: { machine: Machine; seen: Seen }) =>
    Number(!isMemberSettings(seen.etcd.settings)) * 2 + Number(machine.name === leaving)
  return answering(cluster)
    .filter(({ seen }) => seen.etcd.hasMajority)
    .sort((a, b) => rank(a) - rank(b))[0]
}

/** `nodesOf` returns the machines as `nextStep` takes them. Those that are not configured yet have no etcd. */
export function nodesOf(cluster: readonly Surveyed[]): Node[] {
  return cluster.map(({ machine: { name, address }, seen }) => ({
    name,
    address,
    ...(seen?.secret !== undefined && { seen: seen.etcd }),
  }))
}

/** `lastRecord` returns the folder that was applied last. */
export function lastRecord(cluster: readonly Surveyed[]): Applied | undefined {
  return newest(cluster.map(({ seen }) => seen?.record))
}

/**
 * `isUnfounded` tells whether etcd has yet to be founded. Every machine must say so itself, and the folder must agree:
 * a cluster is never started empty because its machines are away.
 */
export function isUnfounded(cluster: readonly Surveyed[], history: readonly string[]): boolean {
  const isBlank = ({ seen }: Surveyed) =>
    seen !== undefined && seen.etcd.settings === '' && seen.record === undefined
  return history.length === 0 && cluster.every(isBlank)
}
