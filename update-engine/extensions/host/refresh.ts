import { namesIn } from '#lib/host/files.ts'
import { run, tryRun } from './run.ts'

/** The administrator's own extensions, which nobody has signed. */
const UNSIGNED_FOLDERS = ['/etc/extensions', '/var/lib/extensions']
const SYSEXT_UNIT = 'systemd-sysext.service'
const REFRESH = ['systemd-sysext', 'refresh', '--no-reload'] as const

/**
 * systemd-sysext cannot be told to skip a folder, so it runs in a mount namespace where the given ones are empty. Their
 * mounts stay in that namespace. The overlay of /usr reaches the machine, because the root mount is still shared.
 */
const HIDE_AND_RUN = `for folder; do
  mount --make-slave "$(findmnt --noheadings --output TARGET --target "$folder" | tail -n 1)"
  mount -t tmpfs -o ro hidden "$folder"
done
exec ${REFRESH.join(' ')}`

/** `refresh` merges the extensions of /run/extensions, and the unsigned ones only if systemd's own service is turned on. */
export async function refresh(): Promise<void> {
  const unsigned: string[] = []
  for (const folder of UNSIGNED_FOLDERS) if ((await namesIn(folder)).length > 0) unsigned.push(folder)
  if (unsigned.length === 0 || (await isSysextOn())) await run(...REFRESH)
  else
    await run('unshare', '--mount', '--propagation=unchanged', 'sh', '-ec', HIDE_AND_RUN, 'sh', ...unsigned)
}

async function isSysextOn(): Promise<boolean> {
  // A cloud-config starts units without enabling them.
  return (
    (await tryRun('systemctl', 'is-enabled', SYSEXT_UNIT)) ||
    (await tryRun('systemctl', 'is-active', SYSEXT_UNIT))
  )
}
