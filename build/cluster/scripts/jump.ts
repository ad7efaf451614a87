// From the old system into Orlop in memory. Nothing is installed there, and it starts again after any restart.

import type { Arch } from '#lib/architecture.ts'
import { memoryWords } from '../../pxe/script.ts'
import { SSH_PORT } from '../destination.ts'
import { encodeIdentity, IDENTITY_FILE, NETWORK_FOLDER } from '../identity.ts'
import type { Login } from '../logins.ts'
import type { Planned } from '../plan.ts'
import { type Code, putFile, type Script, script, sh } from '../script.ts'
import { loginUserData, USER_DATA_FILE } from '../user-data.ts'
import { HOST_KEY, JUMP_FOLDER, SSH_SETTINGS, WAY_BACK_TIMER } from './places.ts'

/** A provider's config drive or metadata would win over our user-data, and its keys could not be revoked. */
export const OWN_SOURCE_WORDS = ['coreos.configdrive=0', 'coreos.oem.id=none']
const UNITS = '/etc/systemd/system'
/** Minimal systems have no tar, so busybox is cut out of the archive first. A header has 512 bytes, and the size at 124. */
const UNPACK_TOOLS = sh`at=1
part() { tail -c +$((at + $1)) tools.tar | head -c "$2"; }
while name=$(part 0 100 | tr -d '\\000') && [ "$name" != busybox ]; do
  [ -n "$name" ] || { echo 'tools.tar has no busybox' >&2; exit 1; }
  at=$((at + 512 + (0$(part 124 11) + 511) / 512 * 512))
done
mkdir first
part 512 $((0$(part 124 11))) > first/busybox
chmod 700 first/busybox
first/busybox tar -xf tools.tar`

/** `toolOf` returns the command for a program of tools.tar, which brings its own loader and libraries. */
export function toolOf(folder: string, name: string): Code {
  return sh`${folder}/ld-linux-* --inhibit-cache --library-path ${folder} ${`${folder}/${name}`}`
}

/** `ownFiles` returns the files in /etc that make a system this machine. They go into the seed, and then on the disk. */
export function ownFiles({ machine, network, facts }: Planned, id: string): Record<string, string> {
  return {
    ...Object.fromEntries(Object.entries(network).map(([name, text]) => [`${NETWORK_FOLDER}/${name}`, text])),
    ...(facts.sshPort !== SSH_PORT && { [SSH_SETTINGS]: `Port ${facts.sshPort}\n` }),
    [IDENTITY_FILE]: encodeIdentity(id, machine.name, network),
  }
}

/** `wayBack` returns a timer that restarts into the old system. It does not depend on the user-data being applied. */
function wayBack(minutes: number): Record<string, string> {
  const description = '[Unit]\nDescription=Restart into the old system, unless orlop cluster goes on\n\n'
  return {
    [`${UNITS}/${WAY_BACK_TIMER}`]: `${description}[Timer]\nOnActiveSec=${minutes}min\nAccuracySec=1s\n`,
    [`${UNITS}/${WAY_BACK_TIMER.replace('.timer', '.service')}`]: `${description}[Service]\nExecStart=systemctl reboot\n`,
    [`${UNITS}/timers.target.d/way-back.conf`]: `[Unit]\nWants=${WAY_BACK_TIMER}\n`,
  }
}

/** `clearScript` recreates the folder, since anybody may make one of that name in /var/tmp. */
export function clearScript(folder: string): Script {
  return script('making room', sh`rm -rf ${folder}\nmkdir -m 700 ${folder}`)
}

export const CLEAR_JUMP: Script = clearScript(JUMP_FOLDER)

/** `loadScript` appends the seed to the initrd, has the kernel load both, and prints the public host key. */
export function loadScript(
  planned: Planned,
  cluster: { id: string; arch?: Arch | undefined; logins: readonly Login[]; wayBackMinutes: number },
  folder = JUMP_FOLDER,
): Script {
  // The initrd takes this folder as the first content of STATE.
  const inSeed = (path: string) => `${folder}/seed${path.replace(/^\/etc\//, '/etc.upper/')}`
  const files = Object.entries({ ...ownFiles(planned, cluster.id), ...wayBack(cluster.wayBackMinutes) })
  const key = inSeed(HOST_KEY)
  const line = [memoryWords(cluster.arch), ...OWN_SOURCE_WORDS].join(' ')
  const load = (call: string) =>
    sh`${toolOf(folder, 'kexec')} ${call} -l vmlinuz --initrd=initrd --command-line=${line}`
  return script(
    'loading the kernel',
    sh`cd ${folder}
trap ${sh`rm -rf ${folder}`.text} EXIT
${UNPACK_TOOLS}
${files.map(([path, text]) => putFile(inSeed(path), text))}
${putFile(inSeed(USER_DATA_FILE), loginUserData(planned.machine.name, cluster.logins), '600')}
mkdir -p ${inSeed('/etc/ssh')}
${planned.needsNewKey ? sh`ssh-keygen -q -t ed25519 -N '' -C '' -f ${key}` : sh`cp ${HOST_KEY} ${key}`}
chmod 600 ${key}
ssh-keygen -y -f ${key} > ${`${key}.pub`}
./busybox truncate -s $(( ($(wc -c < initrd) + 3) / 4 * 4 )) initrd
./busybox find seed | ./busybox cpio -o -H newc >> initrd 2> /dev/null
${planned.facts.crashBytes ? freeCrashMemory(folder) : sh``}# Some kernels lack the newer call, and a locked-down one refuses the older.
${load('-s')} >&2 || ${load('-c')} >&2
cat ${`${key}.pub`}
# A rescue system without systemd needs the program once more.
[ -d /run/systemd/system ] || { rm -rf initrd seed; trap - EXIT; }`,
  )
}

/** `freeCrashMemory` lasts until the next boot. Without it the load may still fit, so a failure is left to that. */
function freeCrashMemory(folder: string): Code {
  const kexec = toolOf(folder, 'kexec')
  return sh`${kexec} -s -p -u >&2 || ${kexec} -c -p -u >&2 || :
echo 0 > /sys/kernel/kexec_crash_size || :\n`
}

/** `kexecScript` has the old system shut down in order, so that its disks are clean if it has to come back. */
export function kexecScript(folder: string): Script {
  return script(
    'starting Orlop',
    sh`[ ! -d /run/systemd/system ] || exec systemctl --no-block kexec
(trap '' HUP; sleep 1; sync; echo u > /proc/sysrq-trigger; sleep 2; ${toolOf(folder, 'kexec')} -e) < /dev/null > /dev/null 2>&1 &`,
  )
}

/** `JUMP` runs kexec from the default folder. */
export const JUMP: Script = kexecScript(JUMP_FOLDER)

/** Unlike `restart`, this does not start a timer that the installer has stopped. */
export const PUT_OFF: Script = script(
  'postponing the return to the old system',
  sh`systemctl try-restart ${WAY_BACK_TIMER}`,
)

/** `GO_BACK` restarts a server into its old system at once. The installer stops the timer, and then there is none. */
export const GO_BACK: Script = script(
  'returning to the old system',
  sh`systemctl is-active --quiet ${WAY_BACK_TIMER}\nsystemctl --no-block reboot`,
)
