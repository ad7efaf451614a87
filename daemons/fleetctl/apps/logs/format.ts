// How `fleetctl logs` prints a line.

import { PROXY_UNIT } from '#lib/apps/logs/shapes.ts'
import { FIRST_RUN_INDEX, instanceOf } from '#lib/apps/names.ts'
import type { AppBody } from '#lib/apps/shapes.ts'
import { jsonText, linesText } from '../text.ts'

export interface ShownLine {
  /** A host name. */
  machine: string
  unit: string
  text: string
  /** In microseconds since 1970. The machines of an older release give none. */
  time?: number
  dropped?: number
}

export type Style = 'plain' | 'timestamps' | 'json' | 'bare'

/** `LineFormat` learns which instances show, so that each label is as short as it can be and still tells them apart. */
export class LineFormat {
  readonly #style: Style
  readonly #isGlobal = new Map<string, boolean>()
  /** By unit, the machines that have lines of it. */
  readonly #machines = new Map<string, Set<string>>()
  /** By service, the revisions that have lines. */
  readonly #revisions = new Map<string, Set<number>>()
  /** Undefined while it is to be measured again. */
  #width: number | undefined

  constructor(style: Style) {
    this.#style = style
  }

  /** Only the app says which of its services are global. */
  learn({ services }: AppBody): void {
    for (const { name, kind } of services) this.#isGlobal.set(name, kind === 'global')
    this.#width = undefined
  }

  /** Announces lines, so that those before them get the same width and kind of label. */
  expect(unit: string, machine: string): void {
    const machines = this.#machines.get(unit) ?? new Set()
    if (machines.has(machine)) return
    this.#machines.set(unit, machines.add(machine))
    this.#width = undefined
    const instance = instanceOf(unit)
    if (instance === undefined) return
    const revisions = this.#revisions.get(instance.service) ?? new Set()
    this.#revisions.set(instance.service, revisions.add(instance.since))
  }

  textOf(line: ShownLine): string {
    if (this.#style === 'json') return jsonOf(line)
    const { unit, machine, time, text, dropped } = line
    this.expect(unit, machine)
    this.#width ??= this.#widest()
    const stamp = this.#style === 'timestamps' ? `${time === undefined ? '-' : dateOf(time)} ` : ''
    const start =
      this.#style === 'bare' ? '' : `${this.#labelOf(unit, machine).padEnd(this.#width)} | ${stamp}`
    const said =
      dropped === undefined ? text : `(${dropped} lines came too fast, and journald has dropped them)`
    return linesText(said.split('\n').map(part => start + part))
  }

  #widest(): number {
    let width = 0
    for (const [unit, machines] of this.#machines)
      for (const machine of machines) width = Math.max(width, this.#labelOf(unit, machine).length)
    return width
  }

  #labelOf(unit: string, machine: string): string {
    const instance = instanceOf(unit)
    // No service has an `@` in its name.
    if (instance === undefined) return `${unit}@${machine}`
    const { service, since, index } = instance
    // A service that is gone has no kind any more. If its unit was on several machines, it may have been global.
    const isGlobal = this.#isGlobal.get(service) ?? this.#machines.get(unit)!.size > 1
    const revision = this.#revisions.get(service)!.size > 1 ? ` r${since}` : ''
    // The units of a job's runs take turns, so their numbers say nothing.
    if (index >= FIRST_RUN_INDEX) return service + revision
    return `${service}.${isGlobal ? machine : index}${revision}`
  }
}

function jsonOf({ machine, unit, text, time, dropped }: ShownLine): string {
  const instance = instanceOf(unit)
  const origin =
    unit === PROXY_UNIT
      ? { source: 'proxy', service: dropped === undefined ? /^[^. ]+\.(\S+)/.exec(text)?.[1] : undefined }
      : {
          source: 'instance',
          service: instance?.service,
          revision: instance?.since,
          instance: instance?.index,
          unit,
        }
  const fields = { time: time === undefined ? undefined : dateOf(time), machine, ...origin, text, dropped }
  return `${jsonText(fields).replaceAll(/\n */g, '')}\n`
}

/** With microseconds, so that a time can be given to `--since` as it is. */
function dateOf(time: number): string {
  const seconds = new Date(Math.floor(time / 1000)).toISOString().slice(0, -'.000Z'.length)
  return `${seconds}.${String(time % 1e6).padStart(6, '0')}Z`
}
