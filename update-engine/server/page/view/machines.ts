import { type ComponentChild, h } from 'preact'
import type { MachineState, ReasonCode } from '../../api.ts'
import { RENEWED_ROWS_MAX } from '../app.ts'
import { ALL, EMPTY, placeOf } from '../list.ts'
import { visible } from '../visible.ts'
import { count, many, REASONS, STATES, sumStates } from '../words.ts'
import { Grid } from './grid.ts'
import type { View } from './page.ts'
import { textOf } from './value.ts'

/** Shows the number of machines in each state, and the filtered list. */
export function Machines(view: View): ComponentChild {
  const { app, model } = view
  const { listError } = model
  return h(
    'section',
    { class: 'machines', 'aria-label': 'Machines' },
    h(StateFilter, view),
    h(Choices, view),
    listError === undefined
      ? null
      : h(
          'p',
          { class: 'problem', role: 'alert' },
          `${listError} `,
          h('button', { type: 'button', onClick: () => void app.list() }, 'Try again'),
        ),
    h(Grid, view),
  )
}

/** The totals double as filter buttons: clicking "12 failed" lists those machines. */
function StateFilter({ app, model }: View): ComponentChild {
  const { group, state, retired = '' } = model.filter
  const groups = model.groups.filter(({ id }) => group === '' || id === group)
  const sums = sumStates(groups)
  const retirees = groups.reduce((sum, one) => sum + (one.retired ?? 0), 0)
  return h(
    'div',
    { class: 'states', role: 'group', 'aria-label': 'Machines by state' },
    (Object.keys(STATES) as MachineState[]).map(name =>
      h(
        'button',
        {
          key: name,
          type: 'button',
          class: sums[name] === 0 ? `${name} zero` : name,
          title: STATES[name].means,
          'aria-pressed': state === name,
          onClick: () => app.filter({ state: state === name ? '' : name, retired: '' }),
        },
        h('span', { 'aria-hidden': true }, `${STATES[name].mark} `),
        `${STATES[name].name} `,
        h('b', null, count(sums[name])),
      ),
    ),
    retirees === 0 && retired === ''
      ? null
      : h(
          'button',
          {
            type: 'button',
            title: 'not seen for a day; excluded from other counts',
            'aria-pressed': retired !== '',
            onClick: () => app.filter({ state: '', retired: retired === '' ? 'true' : '' }),
          },
          'Retired ',
          h('b', null, count(retirees)),
        ),
    retirees === 0 || model.role !== 'admin'
      ? null
      : h(
          'button',
          { type: 'button', onClick: () => app.set({ panel: { kind: 'remove-unseen', id: group } }) },
          'Remove old machines',
        ),
  )
}

function Choices({ app, model }: View): ComponentChild {
  const { filter, groups } = model
  const versions = new Set(groups.flatMap(group => Object.keys(group.versions)))
  const order = new Intl.Collator('en', { numeric: true })
  return h(
    'div',
    { class: 'choices' },
    h('input', {
      id: 'search',
      type: 'search',
      'aria-label': 'Search by name, id or address',
      placeholder: 'Name, id or address  ( / )',
      value: filter.search,
      onInput: (event: Event) => app.filter({ search: textOf(event) }),
    }),
    choice(
      'Group',
      filter.group,
      groups.map(({ id, name }) => [id, name]),
      group => app.filter({ group }),
    ),
    choice(
      'Version',
      filter.version,
      [...versions].sort((a, b) => order.compare(b, a)).map(version => [version, visible(version)]),
      version => app.filter({ version }),
    ),
    choice('Reason', filter.reason, Object.entries(REASONS), reason =>
      app.filter({ reason: reason as ReasonCode | '' }),
    ),
    h(Total, { app, model }),
  )
}

/** Shows the number of matches, and a button that clears the filter. */
function Total({ app, model }: Pick<View, 'app' | 'model'>): ComponentChild {
  const { list, filter } = model
  const all = { ...ALL, sort: filter.sort }
  const isFiltered = placeOf(filter, undefined) !== placeOf(all, undefined)
  return [
    h(
      'span',
      { key: 'total', class: 'total', role: 'status' },
      list === EMPTY ? '' : many(list.total, 'machine'),
    ),
    isFiltered
      ? h('button', { key: 'all', type: 'button', onClick: () => app.filter(all) }, 'Show all')
      : null,
    list.isStale && list.rows.length > RENEWED_ROWS_MAX
      ? h('button', { key: 'renew', type: 'button', onClick: () => void app.list() }, 'List changed: reload')
      : null,
  ]
}

function choice(
  name: string,
  value: string,
  options: [value: string, text: string][],
  onChoice: (value: string) => void,
): ComponentChild {
  // The value from the URL is shown even if it is no longer among the options.
  const all =
    value === '' || options.some(([known]) => known === value) ? options : [...options, [value, value]]
  return h(
    'select',
    { 'aria-label': name, value, onChange: (event: Event) => onChoice(textOf(event)) },
    h('option', { value: '' }, `${name}: all`),
    all.map(([known, text]) => h('option', { key: known, value: known }, text)),
  )
}
