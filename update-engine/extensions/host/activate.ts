import { readdir, readFile, readlink, rm } from 'node:fs/promises'
import { basename, join, relative } from 'node:path'
import { UserError } from '#lib/errors.ts'
import type { Extension } from '../document.ts'
import { etcFolder, sysctlPrefixes, WANTS_PROPERTIES, wantedUnits } from '../settings.ts'
import { namesIn } from './content.ts'
import { folderOf } from './layers.ts'
import { run, tryRun } from './run.ts'

type Warn = (line: string) => void

export interface Change {
  added: readonly Extension[]
  gone: readonly Extension[]
  /** The result of `listWanted` before the change. */
  wanted: ReadonlySet<string>
  /** Does not wait until udev has handled all devices, since the rest of a boot would wait too. */
  isBooting?: boolean
}

/** Returns the files that extensions have in a configuration folder such as `sysctl.d`, below /usr/lib or /etc. */
export async function filesIn(set: readonly Extension[], folder: string): Promise<string[]> {
  const places = set.flatMap(one =>
    ['usr/lib', etcFolder(one.name)].map(top => join(folderOf(one), top, folder)),
  )
  const found = await Promise.all(
    places.map(async place => (await namesIn(place)).map(name => join(place, name))),
  )
  return found.flat()
}

/** Returns the names of the `.conf` files in such a folder. systemd looks a name up in /etc first, where it may be overridden. */
export async function confNamesIn(set: readonly Extension[], folder: string): Promise<string[]> {
  const names = (await filesIn(set, folder)).map(path => basename(path))
  return [...new Set(names.filter(name => name.endsWith('.conf')))]
}

/** Tells whether the units that read rules and settings are still to come in this boot. */
export async function isEarlyBoot(): Promise<boolean> {
  return !(await tryRun('systemctl', 'is-active', '--quiet', 'systemd-udev-trigger.service'))
}

/** Returns the units that the active targets pull in. */
export async function listWanted(): Promise<Set<string>> {
  return wantedUnits(await run('systemctl', 'show', `--property=${WANTS_PROPERTIES}`, '*.target'))
}

/** Adds the units of extensions to a boot that was planned without them. The boot's own units apply the rest. */
export async function joinBoot(set: readonly Extension[], warn: Warn): Promise<void> {
  if ((await filesIn(set, 'udev/rules.d')).length > 0) await attempt(warn, 'udevadm', 'control', '--reload')
  await run('systemctl', 'start', '--no-block', 'multi-user.target')
}

/** Does on a running machine what a boot would do with the added extensions. A step that fails is reported and ends nothing. */
export async function activate({ added, gone, wanted, isBooting }: Change, warn: Warn): Promise<void> {
  const modules = await confNamesIn(added, 'modules-load.d')
  if (modules.length > 0) await attempt(warn, '/usr/lib/systemd/systemd-modules-load', ...modules)
  // All files are applied, but for these keys only: the administrator's files still win, and other values stay.
  // systemd-sysctl reports a file that cannot be read.
  const texts = await Promise.all(
    (await filesIn(added, 'sysctl.d')).map(path => readFile(path, 'utf8').catch(() => '')),
  )
  const prefixes = texts.flatMap(sysctlPrefixes).map(prefix => `--prefix=${prefix}`)
  if (prefixes.length > 0) await attempt(warn, '/usr/lib/systemd/systemd-sysctl', ...prefixes)
  const changed = [...added, ...gone]
  const policies = [...(await filesIn(changed, 'dbus-1')), ...(await filesIn(changed, '../share/dbus-1'))]
  if (policies.length > 0 && (await tryRun('systemctl', 'is-active', '--quiet', 'dbus.service')))
    await attempt(warn, 'systemctl', 'reload', 'dbus.service')
  if ((await filesIn(changed, 'udev/rules.d')).length > 0)
    await attempt(warn, 'udevadm', 'control', '--reload')
  if ((await filesIn(added, 'udev/rules.d')).length > 0) {
    // Most rules, LVM's among them, match only "add". That event could rename a network card that is in use.
    await attempt(warn, 'udevadm', 'trigger', '--action=change', '--subsystem-match=net')
    const wait = isBooting ? [] : ['--settle']
    await attempt(warn, 'udevadm', 'trigger', '--action=add', '--subsystem-nomatch=net', ...wait)
  }
  if (added.length === 0) return
  // Packages and generators hook units into targets that were reached long ago. These may wait for a device or a server.
  const fresh = [...(await listWanted())].filter(unit => !wanted.has(unit))
  if (fresh.length > 0) await attempt(warn, 'systemctl', 'start', '--no-block', '--', ...fresh)
}

/**
 * Removes the links in /etc that lead into these extensions, so that another one can supply the same file.
 *
 * @param root is the prefix of the machine's paths
 */
export async function unlinkEtc(gone: readonly Extension[], root = '/'): Promise<void> {
  for (const extension of gone) {
    const etc = etcFolder(extension.name)
    const folder = join(root, folderOf(extension), etc)
    // Errors are ignored: the extension may be damaged, and a path in /etc may be absent or not a link.
    for (const entry of await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => [])) {
      const path = relative(folder, join(entry.parentPath, entry.name))
      const link = join(root, 'etc', path)
      if ((await readlink(link).catch(() => '')) === join('/', etc, path)) await rm(link)
    }
  }
}

/** Runs a program whose failure is worth a warning only. */
export async function attempt(warn: Warn, program: string, ...args: string[]): Promise<void> {
  try {
    await run(program, ...args)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    warn(error.message)
  }
}
