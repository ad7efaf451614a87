import { type ComponentChild, h } from 'preact'
import { useState } from 'preact/hooks'
import type { Load, Usage } from '#lib/apps/machines.ts'
import type { AccessRow, AppRow, FixesRow, MachineRow, Trouble, UnitRow, UpdateRow } from '../shapes.ts'
import { Dots, Mark, type Open, Section, timeOf, typed, useFirst } from './parts.ts'

/** The machines must stay within reach, however much is above them. */
const TROUBLES_SHOWN = 5
const UNITS_SHOWN = 8
const FIXES_SHOWN = 5
const ACCESS_SHOWN = 6
const GIB = 2 ** 30
const FULL = 0.9

/** Each trouble with its why. */
export function Troubles({ troubles, open }: { troubles: Trouble[]; open: Open }): ComponentChild {
  const [shown, more] = useFirst(troubles, TROUBLES_SHOWN)
  const item = ({ key, level, what, why, since, lines = [], command, dot }: Trouble) =>
    h(
      'li',
      { key: key ?? what, class: level },
      h(Mark, { level }),
      h(
        'div',
        null,
        h('p', null, h('b', null, what), since !== undefined && h('time', null, ` (since ${timeOf(since)})`)),
        why && h('p', null, why),
        lines.length > 0 &&
          h('pre', { tabIndex: 0, role: 'group', 'aria-label': 'Its last lines' }, lines.join('\n')),
        command && h('p', { class: 'command' }, h('code', null, command)),
      ),
      dot &&
        h(
          'button',
          { type: 'button', 'aria-label': `Journal of ${dot.unit}`, onClick: () => open(dot) },
          'Journal',
        ),
    )
  return h(Section, { id: 'troubles', title: 'Troubles' }, h('ul', null, shown.map(item)), more)
}

/** Each app with its services. */
export function Apps({
  apps,
  open,
  call,
}: {
  apps: AppRow[]
  open: Open
  call?: string | undefined
}): ComponentChild {
  const link = ({ text, url }: AppRow['links'][number]) =>
    url === undefined
      ? h('span', { class: 'hint' }, text)
      : h('a', { href: url, target: '_blank', rel: 'noreferrer' }, text)
  const app = ({ name, level, state, backup, links, traffic, access, services }: AppRow) =>
    h(
      'article',
      { key: name, 'aria-label': name },
      h(
        'div',
        { class: 'head' },
        h('h3', null, h(Mark, { level }), name),
        h('span', { class: 'hint' }, state),
        h('span', { class: 'links' }, links.map(link)),
      ),
      h(
        'ul',
        null,
        services.map(({ name, image, level, ready, why, dots, facts }) =>
          h(
            'li',
            { key: name, class: `row ${level}` },
            h('span', { class: 'name' }, name),
            h('span', { class: 'state' }, ready),
            h(
              'span',
              { class: 'where' },
              h(Dots, { dots, open }),
              why && h('span', { class: 'why' }, why),
              facts && h('span', { class: 'facts' }, facts),
            ),
            h('span', { class: 'image' }, image),
          ),
        ),
      ),
      traffic && h(Access, { rows: traffic }),
      access && h(Access, { rows: access }),
      backup && h('p', { class: 'backup' }, backup),
    )
  const none = h(
    'p',
    { class: 'empty' },
    'No app is deployed. Begin with ',
    typed(call, 'fleetctl deploy compose.yaml'),
  )
  return h(Section, { id: 'apps', title: 'Apps' }, apps.length === 0 ? none : apps.map(app))
}

function Access({ rows }: { rows: AccessRow[] }): ComponentChild {
  const [shown, more] = useFirst(rows, ACCESS_SHOWN)
  const partsOf = (text: string) =>
    text.split(/(?<= ·) /).flatMap((part, at) => [at > 0 && ' ', h('span', { class: 'figure' }, part)])
  const row = ({ what, text, isWarning }: AccessRow) =>
    h('div', { class: isWarning ? 'warn' : undefined }, h('dt', null, what), h('dd', null, partsOf(text)))
  return h('div', { class: 'access' }, h('dl', null, shown.map(row)), more)
}

/** The units of no app, the worst first. */
export function Units({
  units,
  title,
  open,
}: {
  units: UnitRow[]
  title: string
  open: Open
}): ComponentChild {
  const [typed, setTyped] = useState('')
  const words = typed.toLowerCase().split(' ')
  const found = units.filter(({ name, state, dots }) => {
    const text = [name, state, ...dots.map(({ machine }) => machine?.name)].join(' ').toLowerCase()
    return words.every(word => text.includes(word))
  })
  const [shown, more] = useFirst(found, UNITS_SHOWN)
  const tools =
    (units.length > UNITS_SHOWN || typed !== '') &&
    h('input', {
      type: 'search',
      placeholder: 'Name, state or machine',
      'aria-label': 'Find units',
      onInput: (event: Event) => setTyped((event.currentTarget as HTMLInputElement).value),
    })
  const row = ({ name, level, state, why, dots }: UnitRow) =>
    h(
      'li',
      { key: name, class: `row ${level}` },
      h('span', { class: 'name' }, name),
      h('span', { class: 'state' }, state),
      h('span', { class: 'where' }, h(Dots, { dots, open }), why && h('span', { class: 'why' }, why)),
    )
  const list =
    shown.length === 0 ? h('p', { class: 'empty' }, 'No unit matches.') : h('ul', null, shown.map(row))
  return h(Section, { id: 'units', title, tools }, list, more)
}

/** The table of machines. It has no column that is empty, as most are without appd. */
export function Machines({
  machines,
  update,
}: {
  machines: MachineRow[]
  update?: UpdateRow | undefined
}): ComponentChild {
  const all: [string, (machine: MachineRow) => ComponentChild][] = [
    ['Address', ({ address }) => address],
    ['Load', ({ load }) => load && loadMeter(load)],
    ['Memory', ({ memory }) => memory && meter('Memory', memory)],
    ['Disk', ({ disk }) => disk && meter('Disk', disk)],
    ['Units', ({ isUp, units }) => isUp && String(units)],
    ['Home of', ({ homeOf }) => homeOf.join(', ')],
    ['Version', ({ version }) => version],
  ]
  const columns = all.filter(([, cell]) => machines.some(cell))
  const row = (machine: MachineRow) =>
    h(
      'tr',
      { key: machine.id, class: machine.level },
      h(
        'th',
        { scope: 'row', title: machine.id },
        h(Mark, { level: machine.level }),
        machine.name,
        machine.notes.length > 0 && h('small', null, machine.notes.join(', ')),
      ),
      columns.map(([name, cell]) => h('td', { 'data-name': name }, cell(machine) || null)),
    )
  const heads = ['Name', ...columns.map(([name]) => name)].map(name => h('th', { scope: 'col' }, name))
  return h(
    Section,
    { id: 'machines', title: 'Machines', tools: update && progressOf(update) },
    h('table', null, h('thead', null, h('tr', null, heads)), h('tbody', null, machines.map(row))),
  )
}

/** The builder's last run, and the fixes that wait. */
export function Fixes({ lines, waiting, note }: FixesRow): ComponentChild {
  const [shown, more] = useFirst(waiting, FIXES_SHOWN)
  const texts = h(
    'div',
    { class: 'lines' },
    lines.map(line => h('p', null, line)),
    shown.length > 0 &&
      h(
        'ul',
        null,
        shown.map(fix => h('li', null, fix)),
      ),
    note && h('p', { class: 'hint' }, note),
  )
  return h(Section, { id: 'fixes', title: 'Fixes' }, texts, more)
}

function progressOf({ version, done, total }: UpdateRow): ComponentChild {
  return h(
    'span',
    { class: 'update' },
    `Update to ${version}: ${done} of ${total} done`,
    h('progress', { value: done, max: total, 'aria-label': `Machines that run ${version}` }),
  )
}

function loadMeter({ average, processors }: Load): ComponentChild {
  return h(
    'span',
    { class: average > processors ? 'usage full' : 'usage' },
    `${average.toFixed(1)} on ${processors} ${processors === 1 ? 'CPU' : 'CPUs'}`,
    h('progress', { value: Math.min(1, average / processors), 'aria-label': 'Processor load' }),
  )
}

function meter(name: string, { usedBytes, totalBytes }: Usage): ComponentChild {
  const size = (bytes: number) => (bytes / GIB).toFixed(totalBytes < 10 * GIB ? 1 : 0)
  const value = usedBytes / totalBytes
  return h(
    'span',
    { class: value >= FULL ? 'usage full' : 'usage' },
    `${size(usedBytes)} of ${size(totalBytes)} GiB`,
    h('progress', { value, 'aria-label': `${name} in use` }),
  )
}
