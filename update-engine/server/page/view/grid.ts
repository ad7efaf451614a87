import { type ComponentChild, h } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { EMPTY, placeOf } from '../list.ts'
import type { View } from './page.ts'
import { Row } from './row.ts'
import { useRows } from './use-rows.ts'

/** The columns. Those with a `sort` key are sortable. */
const COLUMNS: { name: string; sort?: string }[] = [
  { name: 'Name', sort: 'name' },
  { name: 'State', sort: 'state' },
  { name: 'Version', sort: 'version' },
  { name: 'Why' },
  { name: 'Group' },
  { name: 'Seen', sort: 'lastSeen' },
]
/** The rows that Page Up and Page Down move by. */
const PAGE_ROWS = 20

/**
 * The list of machines. Only the visible rows are rendered, out of thousands; the others are fetched as the reader
 * comes near. It is one stop of the Tab key: arrows move in it, Enter opens a machine.
 */
export function Grid({ app, model, now }: View): ComponentChild {
  const { rows, total } = model.list
  const [active, setActive] = useState(0)
  const { scroller, items, height, reveal } = useRows(total, last => void app.more(last + 1))
  // Another list is read from its beginning.
  useLayoutEffect(() => {
    setActive(0)
    scroller.current?.scrollTo(0, 0)
  }, [placeOf(model.filter, undefined)])
  const onKeyDown = (event: KeyboardEvent) => {
    const to = rowAfter(event.key, active, total)
    if (to === undefined || event.target !== event.currentTarget) return
    event.preventDefault()
    setActive(to)
    reveal(to)
    if (event.key === 'Enter') void (rows[to] && app.choose(rows[to].id))
  }
  const isShown = items.some(({ index }) => index === active)
  return h(
    'div',
    {
      ref: scroller,
      id: 'machines',
      class: 'grid',
      role: 'grid',
      tabIndex: 0,
      'aria-label': 'Machines',
      'aria-rowcount': total + 1,
      'aria-activedescendant': isShown && total > 0 ? `row-${active}` : undefined,
      onKeyDown,
    },
    h(Heads, { app, model, now }),
    h(
      'div',
      { class: 'rows', role: 'rowgroup', style: { height: `${height}px` } },
      items.map(({ index, top }) => {
        const row = rows[index]
        const onOpen = () => {
          setActive(index)
          if (row !== undefined) void app.choose(row.id)
        }
        const group = model.groups.find(({ id }) => id === row?.group)?.name ?? row?.group ?? ''
        const isChosen = row !== undefined && row.id === model.chosen
        return h(Row, {
          key: index,
          index,
          top,
          row,
          group,
          now,
          isActive: index === active,
          isChosen,
          onOpen,
        })
      }),
    ),
    model.list !== EMPTY && total === 0 ? h('p', { class: 'empty' }, 'No machines match.') : null,
  )
}

/** The row to which a key leads; undefined when it is none of the list's. */
function rowAfter(key: string, active: number, total: number): number | undefined {
  const steps: Record<string, number> = {
    Enter: 0,
    ArrowDown: 1,
    ArrowUp: -1,
    PageDown: PAGE_ROWS,
    PageUp: -PAGE_ROWS,
    Home: -total,
    End: total,
  }
  const step = steps[key]
  return step === undefined || total === 0 ? undefined : Math.max(0, Math.min(total - 1, active + step))
}

function Heads({ app, model }: View): ComponentChild {
  const { sort } = model.filter
  return h(
    'div',
    { class: 'row heads', role: 'row', 'aria-rowindex': 1 },
    COLUMNS.map(column => {
      const direction =
        sort === column.sort ? 'ascending' : sort === `-${column.sort}` ? 'descending' : undefined
      const arrow = direction === undefined ? '' : direction === 'ascending' ? ' ↑' : ' ↓'
      return h(
        'span',
        { key: column.name, role: 'columnheader', 'aria-sort': direction },
        column.sort === undefined
          ? column.name
          : h(
              'button',
              {
                type: 'button',
                onClick: () => app.filter({ sort: sort === column.sort ? `-${sort}` : (column.sort ?? '') }),
              },
              column.name,
              h('span', { 'aria-hidden': true }, arrow),
            ),
      )
    }),
  )
}
