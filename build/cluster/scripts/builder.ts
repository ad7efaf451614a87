// Scripts for the machine that builds. image/overlay/usr/lib/systemd/system/orlop-builder.service has the same paths.

import { REPORT_KEY, type Report } from '#lib/fixes/report.ts'
import { ORDER_FILE, type Order } from '../order.ts'
import { type Code, putFile, type Script, script, sh } from '../script.ts'
import { CURL, ETCD } from '../survey.ts'
import { BUILDER_FOLDER, RELEASES_FOLDER } from './places.ts'

/** Archives wait here until all have arrived. */
export const INCOMING = `${BUILDER_FOLDER}/incoming`
export const KEYS_PLACE = `${BUILDER_FOLDER}/keys`
/** The unit mounts the update server's releases here. */
export const RELEASES_PLACE = `${BUILDER_FOLDER}/releases`
export const REPORT_COMMAND = `${CURL} ${ETCD}/v2/keys${REPORT_KEY}`

const UNIT = 'orlop-builder.service'
const curl = sh`curl -sS --noproxy '*' --max-time 60`
const REPORT_URL = `${ETCD}/v2/keys${REPORT_KEY}`

/**
 * `STARTER` runs the pinned Node, with the library that came along if the machine has none. It takes Node's place in
 * node_modules, because that is the path which the unit of an older release starts.
 */
export const STARTER = `#!/bin/sh
own=\${0%/bin/node}
set -- "$own"/../orlop/node_modules/node-linux-*/bin/node "$@"
"$1" --version > /dev/null 2>&1 || export LD_LIBRARY_PATH="$own"
exec "$@"
`

/** It makes node_modules from the archives of `packProgram`, in the current folder. */
export const UNPACK_PROGRAM: Code = sh`for archive in orlop.tar node-linux-*.tar openpgp.tar eckey-utils.tar starter.tar; do
  name=\${archive%.tar}
  case $name in
    node-*) name=orlop/node_modules/$name ;;
    starter) name=node-linux-starter ;;
  esac
  mkdir -p "node_modules/$name"
  tar -xf "$archive" -C "node_modules/$name" --strip-components 1 --no-same-owner
done`

/**
 * `equipScript` sets the builder up from what has arrived. Until the order is written, last, it counts as no builder.
 * The keys come as a tar archive on its input, so that no command line has them.
 */
export function equipScript(order: Order, brings: { program: boolean; keys: boolean }): Script {
  const program = sh`(cd incoming && ${UNPACK_PROGRAM})
rm -rf program
mkdir program
mv incoming/node_modules program`
  const keys = sh`rm -rf keys
install -d -m 750 -g orlop-builder keys keys/private
tar -x -C keys/private --no-same-owner
chgrp orlop-builder keys/private/*`
  return script(
    'setting up the builder',
    sh`umask 022
cd ${BUILDER_FOLDER}
systemctl stop ${UNIT}
rm -rf cluster
${[...(brings.program ? [program] : []), ...(brings.keys ? [keys] : [])]}
mkdir -p cluster releases ${RELEASES_FOLDER}
tar -xf incoming/cluster.tar -C cluster --strip-components 1 --no-same-owner
install -d -m 700 -o orlop-builder -g orlop-builder work
rm -rf incoming
sync --file-system .
${putFile(`${BUILDER_FOLDER}/cluster/${ORDER_FILE}`, JSON.stringify(order))}`,
  )
}

/** `reportScript` stores a first report, unless there is one. From then on a builder that never runs is noticed. */
export function reportScript(report: Report): Script {
  const value = `value=${JSON.stringify(report)}`
  return script(
    "storing the builder's report",
    sh`${curl} -X PUT --data-urlencode ${value} ${`${REPORT_URL}?prevExist=false`} | grep -Eq '"(create|errorCode":105)'`,
  )
}

export const FORGET_REPORT: Script = script(
  "deleting the builder's report",
  sh`${curl} -X DELETE ${REPORT_URL} | grep -Eq '"(delete|errorCode":100)'`,
)

/** `DISMISS` removes the builder from a machine, its keys first. */
export const DISMISS: Script = script(
  'removing the builder',
  sh`systemctl stop orlop-builder.timer orlop-builder-again.timer ${UNIT}
rm -rf ${KEYS_PLACE}
rm -rf ${BUILDER_FOLDER}`,
)

export const STOP: Script = script('stopping the builder', sh`systemctl stop ${UNIT}`)

export const START: Script = script('starting the builder', sh`systemctl start --no-block ${UNIT}`)

/** It shows the run's lines as errors, and then prints the report. The run goes on if the connection breaks. */
export const RUN: Script = script(
  'running the builder',
  sh`journalctl --follow --lines=0 --output=cat _SYSTEMD_UNIT=${UNIT} _TRANSPORT=stdout >&2 &
trap "kill $!" EXIT
systemctl start ${UNIT} 2> /dev/null || :
journalctl --sync
${curl} ${`${REPORT_URL}?quorum=true`}`,
)
