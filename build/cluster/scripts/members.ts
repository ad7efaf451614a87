// Scripts for machines that run: the reboot lock, etcd's members, and a machine's way in and out.

import { ETCD_SETTINGS, peerUrl, type Step } from '../etcd.ts'
import { NETWORK_FOLDER } from '../identity.ts'
import { type Code, putFile, type Script, script, sh } from '../script.ts'
import { installed, type Machine, publicAddress, type Settings } from '../settings.ts'
import { ETCD } from '../survey.ts'
import { COMMAND_FILE, HOST_KEY, SSH_SETTINGS } from './places.ts'

/** A command that is killed lets go at once. One whose network is gone does so after this time without a heartbeat. */
export const SILENCE_S_MAX = 180
/** A machine keeps the lock for 20 minutes at most after its restart. */
const LOCK_TRIES_MAX = 300
const LOCK_PAUSE_S = 5
/** It outlasts the hold of a command whose network has gone. */
const COLLEAGUE_S_MAX = 2 * SILENCE_S_MAX
const UNLOCK_TRIES_MAX = 12
/** A new member of etcd has this long to start and copy the data, before its machine's units move. */
const WITHOUT_ETCD_S_MAX = 300
const DATA = '/var/lib/etcd'
const curl = sh`curl -sS --noproxy '*' --max-time 30`
const fleetsMachines = sh`${curl} --unix-socket /run/fleet.sock localhost/fleet/v1/machines 2> /dev/null`
/** It reads what curl has printed, and prints only the reason of a failure. */
const refusal = sh`jq -Rr 'fromjson? // {message: .} | .message // empty'`

/** `lockIdOf` returns the holder of the reboot lock for a command that goes through this machine. */
export function lockIdOf(machine: string): string {
  return `orlop-cluster@${machine}`
}

/**
 * `lockScript` prints `locked`, and holds the reboot lock until its input ends or falls silent.
 *
 * @param stale holders that are known to be gone
 * @param hasEtcd without a majority no machine can take the lock either, and only colleagues are kept out
 */
export function lockScript(machine: string, by: string, stale: readonly string[], hasEtcd: boolean): Script {
  const id = lockIdOf(machine)
  const isHeld = sh`${curl} ${`${ETCD}/v2/keys/coreos.com/updateengine/rebootlock/semaphore`} | grep -qF`
  // An unlock that has timed out may have been applied all the same.
  const release = sh`for try in $(seq ${UNLOCK_TRIES_MAX}); do
  case $(locksmithctl unlock ${id} 2>&1) in '' | *'holder does not exist'*) break ;; esac
  sleep ${LOCK_PAUSE_S}
done`
  const take = sh`for id in ${[...stale, id]}; do
  ! ${isHeld} "$id" ||
    locksmithctl unlock "$id" 2> /dev/null || :
done
tries=0
until problem=$(locksmithctl lock ${id} 2>&1) || ${isHeld} ${`"${id}\\"`}; do
  [ $((tries += 1)) -lt ${LOCK_TRIES_MAX} ] || { echo "$problem; see orlop cluster ssh $(uname -n) locksmithctl status" >&2; exit 1; }
  echo waiting
  sleep ${LOCK_PAUSE_S}
done
trap ${release.text} EXIT`
  return script(
    'holding the reboot lock',
    sh`trap 'exit 1' HUP PIPE TERM
exec 9>> ${COMMAND_FILE}
flock -n 9 || { echo waiting; flock -w ${COLLEAGUE_S_MAX} 9; } || { echo "a command of $(cat ${COMMAND_FILE}) is at work; try again later" >&2; exit 1; }
echo ${by} > ${COMMAND_FILE}
${hasEtcd ? take : sh``}
echo locked
while [ -n "$(timeout ${SILENCE_S_MAX} head -c 1)" ]; do :; done`,
  )
}

/** `settingsScript` gives a machine its place in etcd. The data of a former member is moved aside, and not deleted. */
export function settingsScript({
  settings,
  restarts,
  empties,
}: Pick<Extract<Step, { kind: 'set' }>, 'settings' | 'restarts' | 'empties'>): Script {
  const empty = sh`rm -rf ${`${DATA}/proxy`}
[ ! -d ${`${DATA}/member`} ] || mv ${`${DATA}/member`} ${`${DATA}/removed-member-`}"$(date +%Y%m%dT%H%M%S)"`
  return script(
    'setting up etcd',
    sh`${restarts ? sh`systemctl stop etcd.service` : sh``}
${empties ? empty : sh``}
${putFile(ETCD_SETTINGS, settings)}
${restarts ? sh`systemctl start --no-block etcd.service` : sh``}`,
  )
}

/** `membershipScript` asks etcd for a change of its members, and prints its refusal, if any. */
export function membershipScript(step: Extract<Step, { kind: 'add' | 'promote' | 'remove' }>): Script {
  const body =
    step.kind === 'add' ? { peerURLs: [peerUrl(step.node.address)], isLearner: true } : { ID: step.member.id }
  return script(
    "changing etcd's members",
    sh`${curl} -d ${JSON.stringify(body)} ${`${ETCD}/v3/cluster/member/${step.kind}`} 2>&1 | ${refusal}`,
  )
}

/**
 * `heartbeatScript` prolongs fleet's heartbeat of a machine whose own etcd has just stopped, so that its units stay. It
 * runs on another machine, and the next real heartbeat undoes it. It prints etcd's refusal, as when fleet has other keys,
 * unless fleet does not list the machine, which then has no units to keep.
 */
export function heartbeatScript({ machineId }: Machine): Script {
  const key = `${ETCD}/v2/keys/_coreos.com/fleet/machines/${machineId}/object`
  return script(
    "prolonging a machine's heartbeat",
    sh`why=$(${curl} -X PUT -d ${`ttl=${WITHOUT_ETCD_S_MAX}&refresh=true&prevExist=true`} ${key} 2>&1 | ${refusal}) || :
[ -z "$why" ] || ! ${fleetsMachines} | grep -qF ${machineId!} || echo "$why"`,
  )
}

/** The size grows while a learner copies the data. */
export const DATA_SIZE: Script = script("measuring etcd's data", sh`du -sk ${DATA} 2> /dev/null || :`)

export const SECRET: Script = script("asking for the mesh's secret", sh`meshctl secret`)
export const ROTATE: Script = script("replacing the mesh's secret", sh`meshctl secret new > /dev/null`)
export const APPS: Script = script(
  'listing the apps',
  sh`${curl} --fail --max-time 120 --unix-socket /run/appd.sock localhost/v1/apps`,
)

/** It prints `Safeguards`, without a part that appd does not answer for. */
export const SAFEGUARDS: Script = script(
  'asking for backups and alerts',
  sh`for part in backups alerts dns; do
  ${curl} --fail --max-time 120 --unix-socket /run/appd.sock localhost/v1/$part | jq --arg part $part '{($part): .}' || :
done | jq -cs 'add // {}'`,
)

/** `addressesScript` tells appd where visitors reach each machine, and prints its refusal. An older appd has no DNS. */
export function addressesScript(settings: Settings): Script {
  const folder = Object.fromEntries(installed(settings).map(one => [one.machineId, publicAddress(one)]))
  return script(
    'giving DNS the addresses',
    sh`${curl} --max-time 120 --unix-socket /run/appd.sock --json ${JSON.stringify({ folder })} localhost/v1/dns 2>&1 |
  jq -Rr '(fromjson? // {error: {message: .}}).error | select(. and .code != 404) | .message'`,
  )
}

/** `lackScript` prints the first thing that a new machine still lacks; nothing when it is ready. */
export function lackScript(extensions: readonly string[]): Script {
  const active = (unit: string): Code => sh`systemctl is-active --quiet ${unit} || { echo ${unit}; exit; }`
  return script(
    'waiting for its services',
    sh`${['boot-complete.target', 'mesh.service', 'etcd.service', 'fleet.service'].map(active)}
${fleetsMachines} | grep -qFf /etc/machine-id || { echo fleet.service; exit; }
${extensions.map(name => active(`orlop-extension@${name}.service`))}`,
  )
}

/** `drainScript` moves a machine's work to the others. It runs on one that stays. */
export function drainScript({ machineId }: Machine): Script {
  return script('draining', sh`fleetctl drain ${machineId!}`)
}

/** The proxy goes first, and ends its requests while the instances behind it still run. */
export const STOP_WORK: Script = script(
  'stopping its work',
  sh`systemctl mask --runtime --quiet ingress.service fleet.socket fleet.service
systemctl stop ingress.service 2> /dev/null || :
systemctl stop fleet.socket fleet.service`,
)

/** `shutOutScript` takes a machine out of the mesh, which replaces the secret. It runs on one that stays. */
export function shutOutScript({ address }: Machine): Script {
  return script(
    'shutting it out of the mesh',
    sh`status=$(meshctl status --json) || [ -n "$status" ]
if echo "$status" | jq -e --arg address ${address} 'any(.members[]; .address == $address and (.name // "") != "")' > /dev/null; then
  meshctl remove ${address} > /dev/null
fi`,
  )
}

/** `resetScript` deletes all data of a machine, and restarts it. It keeps its network, its host key and the logins. */
export function resetScript(userData: string): Script {
  const kept = [HOST_KEY, `${HOST_KEY}.pub`, SSH_SETTINGS, NETWORK_FOLDER, '/etc/orlop/kernel-arguments']
  return script(
    'resetting',
    sh`${putFile('/run/orlop-cluster.user-data', userData, '600')}
set --
for path in ${kept}; do [ ! -e "$path" ] || set -- "$@" --keep "$path"; done
orlop-reset --yes --force -c /run/orlop-cluster.user-data "$@"`,
  )
}
