import { type ComponentChild, h } from 'preact'
import type { Happening } from '../../api.ts'
import { ALL, placeOf } from '../list.ts'
import { isNotable } from '../model.ts'
import { when } from '../words.ts'
import type { View } from './page.ts'

/** `Activity` shows what happened to roll-outs, by people, and to machines that failed. */
export function Activity(view: View): ComponentChild {
  const { app, model, now } = view
  const { earlier } = model
  return h(
    'section',
    { class: 'activity', 'aria-labelledby': 'activity' },
    h('h2', { id: 'activity' }, 'Activity'),
    h(
      'ol',
      null,
      model.activity
        .filter(isNotable)
        .map(event => h(Entry, { event, now, subject: subjectOf(event, view), key: keyOf(event) })),
    ),
    earlier === undefined
      ? null
      : h('button', { type: 'button', onClick: () => void app.loadActivity(earlier) }, 'Earlier'),
    model.isLoaded && model.activity.length === 0
      ? h('p', { class: 'empty' }, 'Nothing has happened yet.')
      : null,
  )
}

/** Tells events of one moment apart. */
export function keyOf({ at, kind, machine, group, text }: Happening): string {
  return JSON.stringify([at, kind, machine, group, text])
}

/** Shows the subject of an event, which its text omits. A machine's name links to its details. */
function subjectOf({ machine, name, group }: Happening, { app, model }: View): ComponentChild {
  if (machine === undefined) {
    const known = model.groups.find(({ id }) => id === group)?.name ?? group
    return known === undefined ? null : `${known}: `
  }
  const onClick = (event: Event) => {
    event.preventDefault()
    void app.choose(machine)
  }
  const shown = name ?? model.list.rows.find(({ id }) => id === machine)?.name ?? machine
  return [h('a', { href: `#${placeOf(ALL, machine)}`, onClick }, shown), ' ']
}

interface EntryProps {
  event: Happening
  now: number
  /** Whose event it is, where that is not clear. */
  subject?: ComponentChild
}

/** An event: when, what, and the last lines of what failed. */
export function Entry({ event, now, subject }: EntryProps): ComponentChild {
  const { at, kind, text, log } = event
  const isBad = ['failed', 'silent', 'halted', 'expired'].includes(kind)
  return h(
    'li',
    { class: isBad ? 'bad' : '' },
    h('time', { dateTime: at, title: at }, when(at, now)),
    h('div', null, isBad ? h('span', { class: 'mark', 'aria-hidden': true }, '✕ ') : null, subject, text),
    log === undefined ? null : h(Log, { text: log, isOpen: subject === undefined }),
  )
}

function Log({ text, isOpen }: { text: string; isOpen: boolean }): ComponentChild {
  return h(
    'details',
    { open: isOpen },
    h('summary', null, 'Last lines'),
    h('pre', { tabIndex: 0, 'aria-label': 'Last lines' }, text),
  )
}
