import { type ComponentChild, h } from 'preact'
import type { MachineRow } from '../../api.ts'
import { ago, stateWords } from '../words.ts'

interface RowProps {
  index: number
  /** Pixels from the beginning of the rows. */
  top: number
  /** Undefined until it is fetched. */
  row: MachineRow | undefined
  /** The name of its group. */
  group: string
  now: number
  isActive: boolean
  isChosen: boolean
  onOpen(): void
}

/** A machine in the list. */
export function Row({ index, top, row, group, now, isActive, isChosen, onOpen }: RowProps): ComponentChild {
  const state = row?.isRetired ? 'retired' : row?.reason?.code === 'interrupted' ? 'troubled' : row?.state
  const classes = ['row', state, isActive && 'active', isChosen && 'chosen']
  return h(
    'div',
    {
      id: `row-${index}`,
      class: classes.filter(Boolean).join(' '),
      role: 'row',
      // The heads are the first row.
      'aria-rowindex': index + 2,
      'aria-selected': isChosen,
      style: { transform: `translateY(${top}px)` },
      onClick: onOpen,
    },
    row === undefined ? h('span', { role: 'gridcell' }, 'Loading…') : cells(row, group, now),
  )
}

function cells(row: MachineRow, group: string, now: number): ComponentChild[] {
  const { mark, name, means } = stateWords(row)
  const why = row.isRetired ? means : (row.reason?.text ?? (row.state === 'current' ? '' : means))
  const texts: [title: string, content: ComponentChild][] = [
    [row.address === undefined ? row.name : `${row.name} (${row.address})`, row.name],
    [name, [h('span', { class: 'mark', 'aria-hidden': true }, mark), h('span', null, ` ${name}`)]],
    [row.version, row.version],
    [why, why],
    [group, group],
    [row.lastSeen, ago(row.lastSeen, now)],
  ]
  return texts.map(([title, content], at) => h('span', { key: at, role: 'gridcell', title }, content))
}
