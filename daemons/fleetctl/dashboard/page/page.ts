import { type ComponentChild, Fragment, h } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Dot, Overview, Trouble } from '../shapes.ts'
import { follow } from './ask.ts'
import { Panel } from './panel.ts'
import { Mark } from './parts.ts'
import { Apps, Fixes, Machines, Troubles, Units } from './sections.ts'

const TITLE_MARKS = { bad: '✕', warn: '!', moving: '◔', good: '●', idle: '○' } as const
const GONE = 'it has exited, or this computer has slept. If you start it again, open its new address'

/** The whole page. */
export function Page(): ComponentChild {
  const { overview, lost } = useOverview()
  const [chosen, open] = useState<Dot>()
  const verdict = lost ? { level: lost.level, text: lost.what } : overview?.verdict
  const isStale = lost !== undefined || overview?.isStale === true
  const troubles = lost ? [lost] : (overview?.troubles ?? [])
  const { apps, units = [], machines = [], update, fixes, note, place } = overview ?? {}
  useEffect(() => {
    document.title = verdict ? `${TITLE_MARKS[verdict.level]} ${verdict.text} – Cluster` : 'Cluster'
  }, [verdict?.level, verdict?.text])
  return h(
    Fragment,
    null,
    units.length > 0 && skipTo('units'),
    machines.length > 0 && skipTo('machines'),
    h(
      'header',
      null,
      h('p', { class: 'place' }, h('b', null, 'Cluster'), ' ', place),
      verdict && h('p', { class: `link ${isStale ? 'lost' : 'live'}` }, isStale ? 'Not live' : 'Live'),
      h(
        'h1',
        { class: `verdict ${verdict?.level ?? ''}`, tabIndex: -1, 'aria-live': 'polite' },
        verdict && h(Mark, { level: verdict.level, isSilent: true }),
        h('span', null, verdict?.text ?? 'Asking the cluster…'),
      ),
    ),
    h(
      'main',
      null,
      troubles.length > 0 && h(Troubles, { troubles, open }),
      isStale &&
        machines.length > 0 &&
        h('p', { class: 'hint' }, 'Below is the cluster as it was last seen.'),
      h(
        'div',
        { class: isStale ? 'stale' : undefined },
        apps && h(Apps, { apps, open, call: overview?.calls?.apps }),
        units.length > 0 && h(Units, { units, title: apps?.length ? 'Other units' : 'Units', open }),
        machines.length > 0 && h(Machines, { machines, update }),
        fixes && h(Fixes, fixes),
      ),
      note && h('p', { class: 'hint' }, note),
    ),
    chosen && overview && h(Panel, { key: chosen.key, chosen, overview, close: () => open(undefined) }),
  )
}

function useOverview(): { overview: Overview | undefined; lost: Trouble | undefined } {
  const [overview, setOverview] = useState<Overview>()
  const [lost, setLost] = useState<Trouble>()
  useEffect(() => {
    const left = new AbortController()
    void follow<Overview>(
      'overview',
      {
        values(values) {
          setOverview(values.at(-1))
          setLost(undefined)
        },
        lost(why = GONE, isFinal) {
          const what = isFinal ? 'this address is not valid' : 'fleetctl dashboard does not answer'
          setLost(old => ({ level: 'bad', what, why, ...(!isFinal && { since: old?.since ?? Date.now() }) }))
        },
      },
      left.signal,
    )
    return () => left.abort()
  }, [])
  return { overview, lost }
}

/** A link to a fragment would replace the token. */
function skipTo(id: string): ComponentChild {
  const onClick = () => document.getElementById(`${id}-title`)?.focus()
  return h('button', { type: 'button', class: 'skip', onClick }, `Skip to ${id}`)
}
