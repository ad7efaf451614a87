import type { Value } from '../cloudconfig/document.ts'
import type { Notes } from '../cloudconfig/notes.ts'
import { View } from '../cloudconfig/view.ts'
import type { Origin } from '../plan/plan.ts'
import { asksNothing } from './keys.ts'

/** Names keys and items of YAML with nothing behind them. A `null` is written on purpose, mostly by programs. */
export function noteEmpty(value: Value, notes: Notes, name?: string, origin: Origin = value.origin): void {
  if (value.kind === 'list') for (const item of value.items) noteEmpty(item, notes)
  else if (value.kind === 'map')
    for (const entry of value.entries) noteEmpty(entry.value, notes, entry.name, entry.origin)
  else if (!value.quoted && value.text === '') notes.empty(name, origin)
}

/** Names the sections that stand beside `ignition.config.replace`. */
export function noteReplaced(config: Value, notes: Notes): void {
  const references = new View(config).map('ignition').map('config')
  const why = 'is ignored: ignition.config.replace takes the place of this configuration'
  if (references.maps('merge').length > 0) notes.add(references.at('merge'), `"merge" ${why}`)
  for (const { key, name, origin, value } of config.kind === 'map' ? config.entries : [])
    if (!['ignition', 'variant', 'version'].includes(key) && !asksNothing(value))
      notes.add(origin, `"${name}" ${why}`)
}

/** Names mount options that nothing is mounted with. */
export function noteUnmounted(config: View, notes: Notes): void {
  for (const filesystem of config.map('storage').maps('filesystems'))
    if (
      filesystem.texts('mount_options').length > 0 &&
      filesystem.flag('with_mount_unit') !== true &&
      !filesystem.has('path')
    )
      notes.add(filesystem.at('mount_options'), 'mount options are ignored without with_mount_unit')
}

/** Names the keys of a Container Linux Config that its translation leaves out. */
export function noteUntranslated(config: View, notes: Notes): void {
  for (const [section, key] of [
    ['etcd', 'version'],
    ['flannel', 'version'],
  ] as const)
    if (config.map(section).has(key))
      notes.add(config.map(section).at(key), `"${key}" of ${section} is ignored`)
  for (const contents of config
    .map('storage')
    .maps('files')
    .map(file => file.map('contents')))
    if (contents.has('inline') && contents.map('remote').has('url'))
      notes.add(contents.at('inline'), '"inline" is ignored beside "remote"')
}
