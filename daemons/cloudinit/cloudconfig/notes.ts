import type { Origin } from '../plan/plan.ts'
import { type Finding, findingOf } from '../plan/report.ts'
import type { Value } from './document.ts'
import { FINDINGS_MAX } from './render.ts'
import { floatOf, isNothing } from './scalar.ts'
import { CLOUD_CONFIG, type Schema } from './schema.ts'
import { View } from './view.ts'

const DROP_IN = '; to pass it on, write a drop-in'

/** `Notes` collects what a valid configuration says without effect. Unlike findings, notes fail no validation. */
export class Notes {
  readonly list: Finding[] = []

  /** Adds a note. Above the limit, one last note says that there are more. */
  add(origin: Origin, message: string): void {
    if (this.list.length > FINDINGS_MAX) return
    const isLast = this.list.length === FINDINGS_MAX
    this.list.push(findingOf('info', isLast ? 'more values are ignored from here on' : message, origin))
  }

  /** Notes a key or an item of a list that has no value. */
  empty(name: string | undefined, origin: Origin): void {
    this.add(origin, `${name === undefined ? 'this item' : `"${name}"`} has no value and is ignored`)
  }
}

/** Names the keys of a cloud-config that count as not set: the empty ones, and numbers that are 0. */
export function notesOfCloudConfig(document: Value): Finding[] {
  const notes = new Notes()
  const walk = (value: Value, schema: Schema, name: string | undefined, origin: Origin): void => {
    // An empty content is an empty file, and an empty sudo takes the user's rules away.
    if (isNothing(value) && name !== 'content' && name !== 'sudo') notes.empty(name, origin)
    else if ((schema.kind === 'int' || schema.kind === 'float') && floatOf(value) === 0)
      notes.add(origin, `"${name}" is ignored: 0 counts as not set${name === 'uid' ? '' : DROP_IN}`)
    else if (schema.kind === 'list' && value.kind === 'list')
      for (const item of value.items) walk(item, schema.of, undefined, item.origin)
    else if (schema.kind === 'map' && value.kind === 'map')
      for (const entry of value.entries)
        if (Object.hasOwn(schema.fields, entry.key))
          walk(entry.value, schema.fields[entry.key]!, entry.name, entry.origin)
  }
  if (document.kind === 'map') walk(document, CLOUD_CONFIG, '', document.origin)
  const config = new View(document)
  const chpasswd = config.map('chpasswd')
  if (config.flag('package_upgrade') === true)
    notes.add(config.at('package_upgrade'), '"package_upgrade" is ignored: the system is updated as a whole')
  if (config.flag('disable_root') === false && config.map('user').line('name') !== 'root')
    notes.add(config.at('disable_root'), '"disable_root" is ignored: root gets the keys with "user: root"')
  if (chpasswd.flag('expire') === true)
    notes.add(chpasswd.at('expire'), '"expire" is ignored: passwords do not expire')
  const coreos = config.map('coreos')
  if (coreos.has('oem') && !coreos.map('oem').has('id'))
    notes.add(coreos.at('oem'), '"oem" is ignored without an id')
  return notes.list
}
