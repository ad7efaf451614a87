// From memory to the disk. Only `eraseScript` writes to a disk, and only to those that it is given.

import { type Arch, DEFAULT_ARCH, efiProgram } from '#lib/architecture.ts'
import { IDENTITY_FILE } from '../identity.ts'
import { type Code, putFile, type Script, script, sh } from '../script.ts'
import { OWN_SOURCE_WORDS, toolOf } from './jump.ts'
import { HOST_KEY, INSTALL_UNIT, JOB_FOLDER, WAY_BACK_TIMER } from './places.ts'

/** `Job` is the installation of one machine. */
export interface Job {
  /** The names of the disks to erase under the running Orlop, that for the system first. */
  disks: readonly string[]
  /** The files of /etc that the disk gets, besides the host key. */
  files: Readonly<Record<string, string>>
  userData: string
}

export const MAKE_JOB_FOLDER: Script = script('making room', sh`mkdir -p -m 700 ${JOB_FOLDER}`)
const ESP_NUMBER = 2

function installer({ disks, files }: Job): Code {
  const kept = [HOST_KEY, `${HOST_KEY}.pub`, ...Object.keys(files)].flatMap(path => ['--keep', path])
  const words = OWN_SOURCE_WORDS.flatMap(word => ['--kernel-argument', word])
  return sh`orlop-install -d ${`/dev/${disks[0]}`} -f install.zst -c user-data --overwrite ${[...kept, ...words]}`
}

/** `stopArrays` stops what udev has assembled from the old system's disks, which writes nothing to them. */
function stopArrays({ disks }: Job): Code {
  return sh`udevadm settle
for name in $(lsblk -nro KNAME ${disks.map(name => `/dev/${name}`)}); do
  for array in /sys/class/block/"$name"/holders/md*; do
    [ ! -e "$array" ] || mdadm --quiet --stop "/dev/\${array##*/}"
  done
done`
}

/** `rehearseScript` has the installer check everything, and write nothing. */
export function rehearseScript(job: Job): Script {
  return script(
    'checking the installation',
    sh`cd ${JOB_FOLDER}
${Object.entries(job.files).map(([path, text]) => putFile(path, text))}
${putFile(`${JOB_FOLDER}/user-data`, job.userData, '600')}
tar -xf tools.tar
${stopArrays(job)}
${installer(job)} -y`,
  )
}

/** `eraseScript` erases the disks and installs. It runs as a unit, so that it ends also if the connection does. */
export function eraseScript(job: Job, id: string): Script {
  const paths = job.disks.map(name => `/dev/${name}`)
  const identity = `etc.upper${IDENTITY_FILE.slice('/etc'.length)}`
  const work = sh`set -e
for part in $(lsblk -nrpo PARTLABEL,NAME ${paths} | sed -n 's/^STATE //p'); do
  for place in '' install/; do
    ! debugfs -c -R "cat $place"${identity} "$part" 2> /dev/null | grep -qF ${`"id":"${id}"`} ||
      { echo "$part belongs to this cluster, and is not erased"; exit 1; }
  done
done
[ ! -e ${`/etc/systemd/system/${WAY_BACK_TIMER}`} ] || systemctl stop ${WAY_BACK_TIMER}
lsblk -nro PARTUUID ${paths} >> erased-partitions
printf '%s\\n' ${job.disks} > erasing
${stopArrays(job)}
# udev would assemble an array again from the members that are left.
udevadm control --stop-exec-queue
trap 'udevadm control --start-exec-queue' EXIT
for disk in ${paths}; do
  wipefs --all --quiet $(lsblk -nrpo TYPE,NAME "$disk" | sed -n 's/^part //p') "$disk"
done
udevadm control --start-exec-queue
udevadm settle
${installer(job)}
# The next look finds the new system by its partitions.
udevadm settle
blockdev --rereadpt ${paths[0]!} || :
udevadm settle`
  return script(
    'installing',
    sh`cd ${JOB_FOLDER}
${putFile(`${JOB_FOLDER}/install.sh`, work.text)}
systemd-run --quiet --wait --collect --same-dir --unit ${INSTALL_UNIT} \\
  --property ${`StandardOutput=truncate:${JOB_FOLDER}/log`} --property StandardError=inherit sh install.sh ||
  { tail -n 1 log >&2; exit 1; }`,
  )
}

/** `bootEntryScript` prints the ESP's UUID, those of all partitions, the firmware's entries, and the erased partitions. */
export function bootEntryScript(arch: Arch = DEFAULT_ARCH): Script {
  const program = `/${efiProgram(arch)}`.replaceAll('/', '\\')
  return script(
    'adding a boot entry',
    sh`cd ${JOB_FOLDER}
disk=/dev/$(head -n 1 erasing)
esp=$(lsblk -nro PARTLABEL,PARTUUID "$disk" | sed -n 's/^ESP //p')
${toolOf(JOB_FOLDER, 'efibootmgr')} -v | grep -qiF "GPT,$esp" ||
  ${toolOf(JOB_FOLDER, 'efibootmgr')} -q -C -d "$disk" -p ${ESP_NUMBER} -L Orlop -l ${program}
echo "$esp"
lsblk -nro PARTUUID | xargs
${toolOf(JOB_FOLDER, 'efibootmgr')} -v
[ ! -e erased-partitions ] || xargs echo Erased: < erased-partitions`,
  )
}

/** `bootOrderScript` stores the order of the firmware's entries. */
export function bootOrderScript(order: readonly string[]): Script {
  return script('ordering the boot entries', sh`${toolOf(JOB_FOLDER, 'efibootmgr')} -q -o ${order.join(',')}`)
}

export const RESTART: Script = script('restarting', sh`systemctl --no-block reboot`)

/** `adoptScript` gives a spare machine its files. Its identity comes last, and makes it a machine of the cluster. */
export function adoptScript(files: Readonly<Record<string, string>>): Script {
  return script('joining', sh`${Object.entries(files).map(([path, text]) => putFile(path, text))}`)
}
