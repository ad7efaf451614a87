// Small things that several sections use.

import { type ComponentChild, type ComponentChildren, h } from 'preact'
import { useState } from 'preact/hooks'
import type { Dot, Level } from '../shapes.ts'

/** With more instances only those in trouble keep their machine's name. */
const NAMED_DOTS_MAX = 4
const LEVELS: Record<Level, string> = {
  bad: 'trouble',
  warn: 'warning',
  moving: 'changing',
  good: 'well',
  idle: 'idle',
}

export type Open = (dot: Dot) => void

/** `Mark` shows a level by shape and colour. */
export function Mark({ level, isSilent }: { level: Level; isSilent?: boolean }): ComponentChild {
  const name = isSilent ? { 'aria-hidden': true } : { role: 'img', 'aria-label': LEVELS[level] }
  return h('i', { class: `mark ${level}`, ...name } as object)
}

/** `Dots` has a button for each instance. */
export function Dots({ dots, open }: { dots: Dot[]; open: Open }): ComponentChild {
  const button = (dot: Dot) => {
    const { unit, key, level, state, machine } = dot
    const label = `${unit}${machine ? ` on ${machine.name}` : ''}: ${state}`
    const isNamed = dots.length <= NAMED_DOTS_MAX || level === 'bad' || level === 'warn'
    return h(
      'button',
      {
        key,
        type: 'button',
        class: `dot ${level}`,
        title: label,
        'aria-label': label,
        onClick: () => open(dot),
      },
      h(Mark, { level, isSilent: true }),
      isNamed && h('span', null, machine?.name ?? state),
    )
  }
  return h('span', { class: 'dots' }, dots.map(button))
}

/** `Section` is a part of the page that a skip link can reach. */
export function Section(props: {
  id: string
  title: string
  tools?: ComponentChild
  children?: ComponentChildren
}): ComponentChild {
  const { id, title, tools, children } = props
  return h(
    'section',
    { class: id, 'aria-labelledby': `${id}-title` },
    h('div', { class: 'title' }, h('h2', { id: `${id}-title`, tabIndex: -1 }, title), tools),
    children,
  )
}

/** `useFirst` cuts a long list, and returns the button that shows all of it. */
export function useFirst<T>(items: T[], count: number): [T[], ComponentChild] {
  const [isAll, setAll] = useState(false)
  if (items.length <= count) return [items, null]
  const button = {
    type: 'button',
    class: 'more',
    'aria-expanded': isAll,
    onClick: () => setAll(!isAll),
  } as const
  return [
    isAll ? items : items.slice(0, count),
    h('button', button, isAll ? 'Show fewer' : `Show all ${items.length}`),
  ]
}

/** `timeOf` returns the local time, with the day unless it is today. */
export function timeOf(ms: number): string {
  const date = new Date(ms)
  const two = (number: number) => String(number).padStart(2, '0')
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} `
  const isToday = date.toDateString() === new Date().toDateString()
  return `${isToday ? '' : day}${[date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(':')}`
}

/** `typed` shows a command of fleetctl as this user types it. */
export function typed(call: string | undefined, command: string): ComponentChild {
  return h(
    'code',
    null,
    command.replace('fleetctl', () => call ?? 'fleetctl'),
  )
}
