import { UserError } from '#lib/errors.ts'
import type { Strategy } from './decide.ts'
import type { Environment } from './locksmith-flags.ts'
import { parseWindow, type RebootWindow } from './window.ts'

/** `Config` holds the daemon's settings from the environment, except for how to reach the lock. */
export interface Config {
  /** `best-effort` is `etcd-lock` where the machine runs etcd or is told to use API 3, else `reboot`. */
  strategy: Strategy | 'best-effort'
  /** Undefined when the machine may restart at any time. */
  window: RebootWindow | undefined
}

/**
 * Reads when the machine may restart.
 *
 * @throws UserError that names the variable
 */
export function readConfig(env: Environment): Config {
  const strategy = (env.REBOOT_STRATEGY ?? '').trim().toLowerCase() || 'reboot'
  if (!isStrategy(strategy))
    throw new UserError(
      `unknown strategy: ${strategy}`,
      'REBOOT_STRATEGY in /etc/coreos/update.conf must be reboot, etcd-lock or off',
    )
  // The names without our prefix are those of old configurations.
  const read = (name: string): string => env[`LOCKSMITHD_${name}`] || env[name] || ''
  const [start, length] = [read('REBOOT_WINDOW_START'), read('REBOOT_WINDOW_LENGTH')]
  if ((start === '') !== (length === ''))
    throw new UserError('Either both or neither $REBOOT_WINDOW_START and $REBOOT_WINDOW_LENGTH must be set')
  return { strategy, window: start === '' ? undefined : parseWindow(start, length) }
}

function isStrategy(word: string): word is Config['strategy'] {
  return ['reboot', 'etcd-lock', 'off', 'best-effort'].includes(word)
}
