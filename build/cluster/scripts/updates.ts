// Scripts for the machine that serves the updates, and for those that take them.

import { type Code, putFile, type Script, script, sh } from '../script.ts'
import type { Machine } from '../settings.ts'
import { UPDATE_PORT } from '../user-data.ts'
import { SOAK_MINUTES_MAX, stagesOf } from '../window.ts'
import { AGENT_FOLDER, STATE_FOLDER, STORED_ROOT, TOKEN_FILE } from './places.ts'

/** The file holds the soak that the cluster has set. Older releases left it empty. */
const PREPARED = `${STATE_FOLDER}/prepared`
const START_S_MAX = 120
const TOKEN = sh`runuser -u updates -- update-server token cluster --data /var/lib/update-server`

/** `request` calls the update server's API. The token stays off the command line. */
export function request({ address }: Machine, method: string, path: string, body?: object): Code {
  const data = body === undefined ? [] : ['-d', JSON.stringify(body)]
  const url = `http://${address}:${UPDATE_PORT}/api/v1/${path}`
  return sh`curl -sS --noproxy '*' --max-time 60 -H ${`@${TOKEN_FILE}`} -X ${method} ${data} ${url}`
}

/**
 * `prepareScript` makes a token and the group's rules, once. Later it changes only the soak, and only in stages that are
 * still the cluster's own. It prints a line if it could not, which the next command makes up for.
 */
export function prepareScript(server: Machine, soakMinutes = SOAK_MINUTES_MAX): Script {
  const soak = String(soakMinutes)
  const health = sh`curl -sS --noproxy '*' --retry ${START_S_MAX} --retry-delay 1 --retry-all-errors ${`http://${server.address}:${UPDATE_PORT}/health`} > /dev/null 2>&1`
  const setStages = sh`${request(server, 'PATCH', 'groups/stable/policy', { stages: stagesOf(soakMinutes) })} --fail-with-body >&2`
  const [head, tail] = `"stages":${JSON.stringify(stagesOf(-1))}`.split('-1') as [string, string]
  return script(
    'preparing the update server',
    sh`follow_window() {
  ${health} || return
  policy=$(${request(server, 'GET', 'groups/stable/policy')} --fail) || return
  case $policy in *${head}"$had"${tail}*) ${setStages} || return ;; esac
  echo ${soak} > ${PREPARED}
}
if [ -e ${PREPARED} ]; then
  had=$(cat ${PREPARED})
  [ -n "$had" ] || had=${SOAK_MINUTES_MAX}
  [ "$had" = ${soak} ] || follow_window || echo "the update server has not taken the soak of ${soak} minutes that fits the reboot window"
  exit 0
fi
${health} ||
  { echo "it does not answer; see orlop cluster ssh $(uname -n) journalctl -u update-server" >&2; exit 1; }
if [ ! -e ${TOKEN_FILE} ]; then
  cd /
  ${TOKEN} --remove 2> /dev/null || :
  token=$(${TOKEN} --role admin)
  (umask 077 && echo "Authorization: Bearer $token" > ${`${TOKEN_FILE}.new`})
  sync ${`${TOKEN_FILE}.new`}
  mv ${`${TOKEN_FILE}.new`} ${TOKEN_FILE}
fi
${request(server, 'POST', 'groups', { id: 'stable' })} > /dev/null
${setStages}
echo ${soak} > ${PREPARED}`,
  )
}

/** `requestScript` prints the answer to one request. */
export function requestScript(name: string, ...call: Parameters<typeof request>): Script {
  return script(name, request(...call))
}

/**
 * `trustScript` has a machine trust a root document, in both slots. What the former channel key has revoked is forgotten,
 * as when the agent follows a new root by itself.
 */
export function trustScript(envelope: string): Script {
  return script(
    'storing the root key',
    sh`install -d -m 700 ${AGENT_FOLDER}
rm -f ${AGENT_FOLDER}/channel-*.json ${AGENT_FOLDER}/revoked
${putFile(STORED_ROOT, envelope)}`,
  )
}

/** It runs as the timer's check does, so the stages of a roll-out count. An agent that is busy needs no other check. */
export const CHECK_AGAIN: Script = script(
  'checking for updates',
  sh`update_engine_client -check_for_update -scheduled || :`,
)

export const TAKE_UPDATE: Script = script('installing the update', sh`update_engine_client -update`)

/** It prints why it has not restarted yet. */
export const RESTART_WITH_LOCK: Script = script('restarting', sh`locksmithctl reboot 2>&1 | tail -n 1`)
