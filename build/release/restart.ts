import { type ConfFile, readConf } from '#lib/update-conf/read.ts'

/** `Restart` says when a machine restarts for an update that it has installed. */
export type Restart = 'by-hand' | 'at-once' | 'with-lock' | 'in-window'

/**
 * Returns when a machine restarts, as its locksmithd will decide.
 *
 * @param shown `LoadState` and `Environment` of locksmithd.service, as `systemctl show` prints them
 * @param files its update.conf files, of which the first wins
 */
export function restartOf(shown: string, files: readonly ConfFile[]): Restart {
  if (!/^LoadState=loaded$/m.test(shown)) return 'by-hand'
  const { entries } = readConf(files)
  const read = (key: string) =>
    entries.get(key)?.value ?? new RegExp(`[= "]${key}=([^ "\\n]*)`).exec(shown)?.[1]
  const strategy = read('REBOOT_STRATEGY')?.trim().toLowerCase() || 'reboot'
  if (!['reboot', 'etcd-lock', 'best-effort'].includes(strategy)) return 'by-hand'
  if (read('LOCKSMITHD_REBOOT_WINDOW_START') || read('REBOOT_WINDOW_START')) return 'in-window'
  return strategy === 'reboot' ? 'at-once' : 'with-lock'
}

const WHEN: Readonly<Record<Restart, string>> = {
  'by-hand': 'It does not restart by itself. To start that version:',
  'at-once':
    'It restarts by itself in a few seconds, or in five minutes if somebody is logged in. To see the result:',
  'with-lock': 'It restarts by itself as soon as its cluster can spare it. To see who has the reboot lock:',
  'in-window': 'It restarts by itself in its reboot window. To restart it now:',
}
const NEXT: Readonly<Record<Restart, string>> = {
  'by-hand': 'sudo systemctl reboot',
  'at-once': 'grep VERSION_ID /etc/os-release',
  'with-lock': 'locksmithctl status',
  'in-window': 'sudo systemctl reboot',
}

/** Returns the lines that tell people what happens next on a machine. */
export function describeRestart(restart: Restart, machine: string): string[] {
  return [WHEN[restart], `  npm run orlop -- ssh ${machine} -- ${NEXT[restart]}`]
}
