// A change of a machine's configuration is undone after two minutes, unless a new login confirms it.

import { DEPLOY_HOME, DEPLOY_KEYS_FILE } from '#lib/apps/deploy-keys.ts'
import { openingText, POLICY_FILE, type Policy, policyText } from '#lib/firewall/policy.ts'
import type { Change, Wanted } from '../changes.ts'
import { encodeIdentity, IDENTITY_FILE, type Identity, NETWORK_FOLDER } from '../identity.ts'
import type { Applied } from '../lineage.ts'
import { STOP_LISTENING } from '../proof.ts'
import { type Code, putFile, type Script, script, sh } from '../script.ts'
import { USER_DATA_FILE } from '../user-data.ts'
import { DEPLOY_FOLDER, RECORD_FILE, STATE_FOLDER, UNDO_FOLDER, UNFINISHED_FILE } from './places.ts'
import { settling } from './settle.ts'

export const UNDO_S = 120
/** cloudinit does not wait for the units' commands, so this is far more than a configuration takes. */
const CLOUDINIT_S_MAX = 300
/** meshd notices a new policy within seconds. */
const POLICY_POLLS_MAX = 30
const UNIT = '/etc/systemd/system/orlop-cluster-undo'
const WANTS = '/etc/systemd/system/timers.target.d/orlop-cluster-undo.conf'
const USERDB = '/etc/userdb'
/** Of image/accounts.json. */
const DEPLOY_UID = 238
const LOG = `${STATE_FOLDER}/apply.log`
/** The files of /etc that differ from the image's. */
const UPPER = '/state/etc.upper'
const UNDONE = '/state/etc.undone'
const FORMER_POLICY = `etc.upper${POLICY_FILE.slice('/etc'.length)}`

/** Apply, confirm and undo take turns. */
const TAKE_TURN = sh`mkdir -p -m 700 ${STATE_FOLDER}
exec 8> ${`${STATE_FOLDER}/turn`}
flock -w ${CLOUDINIT_S_MAX} 8`
const CLOUDINIT = sh`timeout ${CLOUDINIT_S_MAX} coreos-cloudinit --from-file ${USER_DATA_FILE} 8>&-`
const DISARM = sh`systemctl stop orlop-cluster-undo.timer || :
rm -rf ${[`${UNIT}.timer`, `${UNIT}.service`, WANTS]}
mv ${UNDO_FOLDER} ${`${UNDO_FOLDER}.old`}
sync ${STATE_FOLDER}
rm -rf ${`${UNDO_FOLDER}.old`}`

/**
 * Former logins come back by applying the former user-data, and meshd loads the former policy. Any other file, a unit or a
 * user's nft rule would stay, so for those all of /etc goes back, and the machine restarts.
 */
const UNDO = sh`set -e
${TAKE_TURN}
cd ${UNDO_FOLDER} || exit 0
cp -p user_data ${`${USER_DATA_FILE}.new`}
sync ${`${USER_DATA_FILE}.new`}
mv ${`${USER_DATA_FILE}.new`} ${USER_DATA_FILE}
[ -e was-unfinished ] || rm -f ${UNFINISHED_FILE}
if [ ! -e restarts ]; then
  if [ -f ${FORMER_POLICY} ]; then
    cp -p ${FORMER_POLICY} ${`${POLICY_FILE}.new`}
    sync ${`${POLICY_FILE}.new`}
    mv ${`${POLICY_FILE}.new`} ${POLICY_FILE}
  else
    rm -f ${POLICY_FILE}
  fi
  sync /etc/orlop
  ${CLOUDINIT} || :
  ${DISARM}
  exit
fi
rm -rf ${UNDONE}
cp -a etc.upper ${UNDONE}
sync -f /state
mv -T --exchange ${UNDONE} ${UPPER}
sync -f /state
rm -rf ${UNDO_FOLDER}
systemctl reboot`

/** A copy that an earlier attempt has left is older, and so the one that is known to be good. */
const ARM = sh`if [ ! -d ${UNDO_FOLDER} ]; then
  new=${`${UNDO_FOLDER}.new`}
  rm -rf "$new" ${[`${UNDO_FOLDER}.old`, UNDONE]}
  mkdir "$new"
  cp -a ${UPPER} ${USER_DATA_FILE} "$new"
  [ ! -e ${UNFINISHED_FILE} ] || touch "$new/was-unfinished"
  printf %s ${UNDO.text} > "$new/undo.sh"
  sync -f "$new"
  mv "$new" ${UNDO_FOLDER}
fi
${putFile(`${UNIT}.service`, `[Unit]\nDescription=Undo a configuration that no login has confirmed\nConditionPathExists=${UNDO_FOLDER}\n\n[Service]\nType=oneshot\nExecStart=sh ${UNDO_FOLDER}/undo.sh\n`)}
${putFile(`${UNIT}.timer`, `[Timer]\nOnActiveSec=${UNDO_S}\nAccuracySec=1s\n`)}
${putFile(WANTS, '[Unit]\nWants=orlop-cluster-undo.timer\n')}
systemctl daemon-reload
systemctl stop orlop-cluster-undo.timer
trap 'systemctl start orlop-cluster-undo.timer' EXIT`

function networkCode(identity: Identity, { network }: Wanted): Code {
  const next = encodeIdentity(identity.id, identity.name, network)
  if (next === encodeIdentity(identity.id, identity.name, identity.network)) return sh``
  return sh`rm -f ${Object.keys(identity.network).map(name => `${NETWORK_FOLDER}/${name}`)}
${Object.entries(network).map(([name, text]) => putFile(`${NETWORK_FOLDER}/${name}`, text))}
${putFile(IDENTITY_FILE, next)}
networkctl reload`
}

/**
 * `deployKeysCode` stores the keys, and makes their account for as long as there are any. It is no line of /etc/passwd but
 * a link to the image's record for nss-systemd. So a user's own `deploy` comes first, and an earlier release has no account.
 */
function deployKeysCode(text: string): Code {
  const names = ['deploy', 'orlop-deploy', DEPLOY_UID].map(name => `${USERDB}/${name}.user`)
  if (text === '')
    return sh`rm -rf ${DEPLOY_HOME}
find ${USERDB} -lname ${`${DEPLOY_FOLDER}/*`} -delete 2> /dev/null || :`
  return sh`install -d -m 755 ${[USERDB, DEPLOY_HOME, `${DEPLOY_HOME}/.ssh`]}
[ -e ${names[0]!} ] || ln -sfn ${`${DEPLOY_FOLDER}/deploy.user`} ${names[0]!}
for link in ${names.slice(1)}; do ln -sfn ${`${DEPLOY_FOLDER}/orlop-deploy.user`} "$link"; done
sync ${USERDB}
${putFile(DEPLOY_KEYS_FILE, text)}`
}

/**
 * `awaitPolicy` waits until the kernel has the policy, since a login before that proves nothing. An earlier release never
 * loads it, and a meshd that starts later loads it first.
 */
function awaitPolicy({ closed, open }: Policy): Code {
  const wanted = JSON.stringify({ closed, open: open.map(openingText) })
  const lacks =
    '.firewall // empty | select(.failure or .closed != $wanted.closed or (.closed and (.open | sort) != ($wanted.open | sort))) | .failure // "see orlop cluster ssh NAME meshctl status"'
  return sh`for look in $(seq ${POLICY_POLLS_MAX}); do
  why=$(meshctl status --json 2> /dev/null | jq -r --argjson wanted ${wanted} ${lacks}) || :
  [ -n "$why" ] || break
  sleep 1
done
[ -z "$why" ] || echo "the firewall has not taken its settings: $why"`
}

/** `applyScript` changes a machine. It prints what `settling` does, and the errors if it has applied only a part. */
export function applyScript(identity: Identity, wanted: Wanted, { isLoginsOnly }: Change): Script {
  const { policy, deployKeys } = wanted
  const change = sh`${networkCode(identity, wanted)}
status=0
${CLOUDINIT} > ${LOG} 2>&1 || status=$?`
  return script(
    'applying the configuration',
    sh`trap '' HUP PIPE
${TAKE_TURN}
${STOP_LISTENING}
${ARM}
${isLoginsOnly ? sh`` : sh`touch ${`${UNDO_FOLDER}/restarts`}`}
touch ${UNFINISHED_FILE}
sync -f ${STATE_FOLDER}
${putFile(USER_DATA_FILE, wanted.userData, '600')}
${policy ? putFile(POLICY_FILE, policyText(policy)) : sh``}
${deployKeys === undefined ? sh`` : deployKeysCode(deployKeys)}
${isLoginsOnly ? change : settling(change)}
${policy ? awaitPolicy(policy) : sh``}
[ $status = 0 ] || { grep -i error ${LOG} || tail -n 1 ${LOG} | grep '[^[:space:]]' || echo "cloudinit has ended with status $status"; } | head -n 3`,
  )
}

/** `AWAIT_APPLY` ends when no change is under way. */
export const AWAIT_APPLY: Script = script('waiting for the configuration', TAKE_TURN)

/** `confirmScript` keeps the change. It runs over a new connection, which is the proof that users still get in. */
export function confirmScript(hasEndedWell: boolean, record?: Applied): Script {
  return script(
    'confirming the configuration',
    sh`${TAKE_TURN}
[ -d ${UNDO_FOLDER} ] || { echo 'the change was undone already' >&2; exit 1; }
${record ? putRecord(record) : sh``}
${DISARM}
${hasEndedWell ? sh`rm -f ${UNFINISHED_FILE}` : sh``}
sync -f ${STATE_FOLDER}`,
  )
}

/** `recordScript` stores the folder that has been applied. */
export function recordScript(record: Applied): Script {
  return script('storing the folder', putRecord(record))
}

function putRecord(record: Applied): Code {
  return sh`mkdir -p -m 700 ${STATE_FOLDER}\n${putFile(RECORD_FILE, JSON.stringify(record), '600')}`
}
