import { type ComponentChild, h } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { MachineLife } from '../../api.ts'
import { ago, stateWords, when } from '../words.ts'
import { Entry, keyOf } from './activity.ts'
import type { View } from './page.ts'

/** `Life` shows one machine's state, the reason for it and its history. */
export function Life({ app, model, now }: View): ComponentChild {
  const { life, lifeError, chosen } = model
  const close = useRef<HTMLButtonElement>(null)
  useLayoutEffect(() => close.current?.focus(), [])
  const leave = () => {
    void app.choose(undefined)
    document.getElementById('machines')?.focus()
  }
  return h(
    'section',
    {
      class: 'life',
      'aria-labelledby': 'life',
      onKeyDown: (event: KeyboardEvent) => {
        if (event.key === 'Escape') leave()
      },
    },
    h(
      'div',
      { class: 'head' },
      h('h2', { id: 'life' }, life?.name ?? chosen),
      life === undefined || model.role !== 'admin'
        ? null
        : h(
            'button',
            { type: 'button', onClick: () => app.set({ panel: { kind: 'remove-machine', id: life.id } }) },
            'Remove',
          ),
      h('button', { ref: close, type: 'button', onClick: leave }, 'Close'),
    ),
    lifeError === undefined ? null : h('p', { class: 'problem', role: 'alert' }, lifeError),
    life === undefined
      ? lifeError === undefined
        ? h('p', null, 'Loading…')
        : null
      : facts(life, model.groups.find(({ id }) => id === life.group)?.name ?? life.group, now),
    life === undefined
      ? null
      : h(
          'ol',
          { 'aria-label': 'Machine history' },
          life.history.map(event => h(Entry, { event, now, key: keyOf(event) })),
        ),
  )
}

function facts(life: MachineLife, group: string, now: number): ComponentChild {
  const { mark, name, means } = stateWords(life)
  const rows: [string, ComponentChild][] = [
    ['State', h('span', { title: means }, h('span', { 'aria-hidden': true }, `${mark} `), name)],
    ['Why', life.reason?.text ?? (life.state === 'current' ? '' : means)],
    ['Version', life.version],
    ['Pinned to', life.pin ?? ''],
    ['Left by hand', life.left?.join(', ') ?? ''],
    ['Group', group],
    ['Address', life.address ?? ''],
    ['Last seen', `${ago(life.lastSeen, now)}, ${when(life.lastSeen, now)}`],
    ['First seen', when(life.firstSeen, now)],
    ['Id', h('code', null, life.id)],
  ]
  return h(
    'dl',
    { class: life.state },
    rows
      .filter(([, value]) => value !== '')
      .map(([term, value]) => [h('dt', null, term), h('dd', null, value)]),
  )
}
