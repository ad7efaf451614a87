// Files and units of `orlop cluster` on servers and machines.

/** The old system gets kernel and initrd here: on its disk, because loading them takes twice their size in memory. */
export const WORK_PLACE = '/var/tmp'
/** The later ones serve where /var/tmp is full, or forbids programs. */
export const WORK_PLACES = [WORK_PLACE, '/var/lib', '/root', '/opt', '/tmp']
/** The default folder for the files of kexec. */
export const JUMP_FOLDER = kexecFolderIn(WORK_PLACE)
/** The files of the installation, while Orlop runs from memory. */
export const JOB_FOLDER = '/run/orlop-cluster'
export const INSTALL_UNIT = 'orlop-cluster-install.service'
export const WAY_BACK_TIMER = 'orlop-way-back.timer'
export const HOST_KEY = '/etc/ssh/ssh_host_ed25519_key'
export const SSH_SETTINGS = '/etc/ssh/sshd_config.d/10-orlop-cluster.conf'

/** A machine of the cluster keeps the record of the folder, the token of its update server, and an open `apply` here. */
export const STATE_FOLDER = '/var/lib/orlop/cluster'
export const RECORD_FILE = `${STATE_FOLDER}/applied.json`
export const TOKEN_FILE = `${STATE_FOLDER}/update-token`
export const UNDO_FOLDER = `${STATE_FOLDER}/undo`
/** It exists from the start of an `apply` until one has ended well. */
export const UNFINISHED_FILE = `${STATE_FOLDER}/unfinished`
/** The command that holds the reboot lock through a machine has a flock on this file, which names its user. */
export const COMMAND_FILE = '/run/orlop-cluster.lock'
/** The update agent trusts the higher of the root document that it has stored, and that of the image. */
export const AGENT_FOLDER = '/var/lib/update_engine'
export const STORED_ROOT = `${AGENT_FOLDER}/root.json`
export const IMAGE_ROOT = '/usr/share/orlop/root.json'
/** The image has the records and the shell of the account for deploy keys here. */
export const DEPLOY_FOLDER = '/usr/lib/orlop/deploy'
export const BUILDER_FOLDER = '/var/lib/orlop-builder'
export const RELEASES_FOLDER = '/var/lib/update-server/releases'

/** `kexecFolderIn` returns our folder in one of `WORK_PLACES`. */
export function kexecFolderIn(place: string): string {
  return `${place}/orlop-jump`
}
