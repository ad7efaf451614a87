import { type ComponentChild, h, type VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Dot, JOURNAL_LINES_MAX, type Overview, type UnitDetails } from '../shapes.ts'
import { ask, follow } from './ask.ts'
import { Mark, timeOf, typed } from './parts.ts'

/** A unit that prints all the time must not keep the browser busy. */
const DRAW_MS = 100
/** A reader who is this near to the end wants to follow. */
const END_PIXELS = 3

/** `Panel` shows one instance: its state, why it is there, its text and its journal. */
export function Panel({
  chosen,
  overview,
  close,
}: {
  chosen: Dot
  overview: Overview
  close(): void
}): ComponentChild {
  const dialog = useRef<HTMLDialogElement>(null)
  const last = useRef(chosen)
  const rows = [...(overview.apps ?? []).flatMap(({ services }) => services), ...overview.units]
  const present = rows.flatMap(({ dots }) => dots).find(({ key }) => key === chosen.key)
  // The journal of a unit that is gone, or has lost its machine, stays.
  if (present?.machine !== undefined) last.current = present
  const { unit, key, machine } = last.current
  const { details, error } = useDetails(unit, `${present?.state} ${present?.machine?.id} ${overview.isStale}`)
  // The browser keeps the focus inside, and gives it back to the button, if that is still there.
  useLayoutEffect(() => {
    const [element, opener] = [dialog.current, document.activeElement]
    element?.showModal()
    return () => {
      element?.close()
      if (!opener?.isConnected) document.querySelector('h1')?.focus()
    }
  }, [])
  const call = overview.calls?.units
  const onClick = (event: MouseEvent) => event.target === dialog.current && close()
  const state =
    present === undefined ? 'gone' : `${present.state}${present.machine ? ` on ${present.machine.name}` : ''}`
  return h(
    'dialog',
    { ref: dialog, onCancel: close, onClick, 'aria-labelledby': 'unit' },
    h(
      'div',
      { class: 'panel' },
      h(
        'div',
        { class: 'head' },
        h('h2', { id: 'unit' }, unit),
        h('button', { type: 'button', onClick: close }, 'Close'),
      ),
      h('p', { class: 'state' }, h(Mark, { level: present?.level ?? 'idle', isSilent: true }), state),
      error && h('p', { class: 'hint' }, error),
      details && h(Details, { details, isOpen: machine === undefined }),
      machine && h(Journal, { key: machine.id, unit, machine: machine.id }),
      h(
        'p',
        { class: 'command' },
        machine &&
          typed(call, `fleetctl journal -f ${key === unit ? '' : `--machine ${machine.id} `}${unit}`),
        typed(call, `fleetctl ${present?.level === 'idle' ? 'start' : machine ? 'restart' : 'why'} ${unit}`),
      ),
    ),
  )
}

function Details({
  details: { why, problems, text },
  isOpen,
}: {
  details: UnitDetails
  isOpen: boolean
}): ComponentChild {
  const block = (name: string, lines: string[]) =>
    h(
      'details',
      { open: isOpen },
      h('summary', null, name),
      h('pre', { tabIndex: 0, role: 'group', 'aria-label': name }, lines.join('\n')),
    )
  return h(
    'div',
    { class: 'about' },
    block(isOpen ? 'Why it has no machine' : 'Why it is on this machine', [
      why,
      ...problems.map(one => `${one.machine}: ${one.problem}`),
    ]),
    block('Unit file', text),
  )
}

/** The answer is fetched again whenever `version` changes. */
function useDetails(unit: string, version: string): { details?: UnitDetails; error?: string } {
  const [answer, setAnswer] = useState<{ details?: UnitDetails; error?: string }>({})
  useEffect(() => {
    const left = new AbortController()
    ask(`unit?${new URLSearchParams({ unit })}`, left.signal)
      .then(async response => setAnswer({ details: await response.json() }))
      .catch((error: Error) => left.signal.aborted || setAnswer(old => ({ ...old, error: error.message })))
    return () => left.abort()
  }, [unit, version])
  return answer
}

function Journal({ unit, machine }: { unit: string; machine: string }): ComponentChild {
  const box = useRef<HTMLDivElement>(null)
  const height = useRef(0)
  const [isAtEnd, setAtEnd] = useState(true)
  const { lines, trouble } = useJournal(unit, machine)
  const toEnd = () => box.current?.scrollTo(0, box.current.scrollHeight)
  useLayoutEffect(() => {
    if (isAtEnd) toEnd()
  }, [lines])
  // The box shrinks when the unit file opens above it.
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => {
      if (isAtEnd && box.current!.clientHeight !== height.current) toEnd()
      height.current = box.current!.clientHeight
    })
    observer.observe(box.current!)
    return () => observer.disconnect()
  }, [isAtEnd])
  const onScroll = () => {
    const { scrollHeight, scrollTop, clientHeight } = box.current!
    setAtEnd(scrollHeight - scrollTop - clientHeight < END_PIXELS)
  }
  // A browser's own scrolling is gradual, and the next new line would cancel it.
  const onKeyDown = (event: KeyboardEvent) => {
    const { scrollHeight, clientHeight } = box.current!
    const pixels = { Home: -scrollHeight, End: scrollHeight, PageUp: -0.9 * clientHeight }[event.key]
    if (pixels === undefined) return
    event.preventDefault()
    box.current!.scrollBy(0, pixels)
    onScroll()
  }
  const note = trouble ?? (isAtEnd ? 'following' : 'scroll to the end to follow')
  return [
    h(
      'p',
      { class: 'title' },
      h('b', null, 'Journal'),
      h('span', { class: trouble ? 'problem' : 'hint', role: 'status' }, note),
    ),
    h(
      'div',
      // A screen reader would read thousands of lines aloud.
      {
        ref: box,
        class: 'journal',
        tabIndex: 0,
        role: 'log',
        'aria-live': 'off',
        'aria-label': 'Journal',
        onScroll,
        onKeyDown,
      },
      lines.length === 0 ? h('p', { class: 'empty' }, 'No lines yet.') : lines,
    ),
  ]
}

/** Each line is made once, so that Preact skips it afterwards. */
function useJournal(unit: string, machine: string): { lines: VNode[]; trouble: string | undefined } {
  const [lines, setLines] = useState<VNode[]>([])
  const [trouble, setTrouble] = useState<string>()
  useEffect(() => {
    const left = new AbortController()
    let [kept, count, isDue] = [[] as VNode[], 0, false]
    const draw = () => {
      isDue = false
      if (!left.signal.aborted) setLines(kept)
    }
    void follow<{ at: number; text: string }>(
      `journal?${new URLSearchParams({ unit, machine })}`,
      {
        values(values, isFirst) {
          const fresh = values.map(({ at, text }) =>
            h(
              'p',
              { key: count++ },
              at > 0 && h('time', null, `${timeOf(at)} `),
              h('span', null, text || ' '),
            ),
          )
          kept = [...(isFirst ? [] : kept), ...(fresh as VNode[])].slice(-JOURNAL_LINES_MAX)
          setTrouble(undefined)
          if (!isDue) setTimeout(draw, DRAW_MS)
          isDue = true
        },
        lost: (why = 'the connection is lost; trying again') => setTrouble(why),
      },
      left.signal,
    )
    return () => left.abort()
  }, [unit, machine])
  return { lines, trouble }
}
