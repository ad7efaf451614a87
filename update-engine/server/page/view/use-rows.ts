import { elementScroll, observeElementOffset, observeElementRect, Virtualizer } from '@tanstack/virtual-core'
import type { RefObject } from 'preact'
import { useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks'

/** As in page.css: a line, and on narrow screens two. */
const ROW_PX = 28
const NARROW_ROW_PX = 52
/** The height of the sticky header row. */
const HEADS_PX = 28
const narrow = matchMedia('(max-width: 700px)')
/** Rows that are rendered above and below the visible ones. */
const SPARE_ROWS = 10

/** The range of rows to render. */
export interface Rows {
  scroller: RefObject<HTMLDivElement | null>
  items: { index: number; top: number }[]
  height: number
  /** Scrolls until a row is in sight. */
  reveal(row: number): void
}

/**
 * Says which of `count` rows are in sight.
 *
 * @param onLast called with the last visible row, whenever it changes or there are more rows
 */
export function useRows(count: number, onLast: (row: number) => void): Rows {
  const scroller = useRef<HTMLDivElement>(null)
  const [, redraw] = useReducer((turn: number, _: unknown) => turn + 1, 0)
  const rowPx = narrow.matches ? NARROW_ROW_PX : ROW_PX
  const options = {
    count,
    getScrollElement: () => scroller.current,
    estimateSize: () => rowPx,
    scrollMargin: HEADS_PX,
    scrollPaddingStart: HEADS_PX,
    overscan: SPARE_ROWS,
    observeElementRect,
    observeElementOffset,
    scrollToFn: elementScroll,
    onChange: () => redraw(undefined),
  }
  const [virtualizer] = useState(() => new Virtualizer<HTMLDivElement, HTMLElement>(options))
  virtualizer.setOptions(options)
  useLayoutEffect(() => virtualizer._didMount(), [virtualizer])
  useLayoutEffect(() => virtualizer._willUpdate())
  useLayoutEffect(() => {
    const change = () => {
      virtualizer.measure()
      redraw(undefined)
    }
    narrow.addEventListener('change', change)
    return () => narrow.removeEventListener('change', change)
  }, [virtualizer])
  const items = virtualizer.getVirtualItems().map(({ index, start }) => ({ index, top: start - HEADS_PX }))
  const last = items.at(-1)?.index ?? 0
  useLayoutEffect(() => onLast(last))
  return {
    scroller,
    items,
    height: virtualizer.getTotalSize(),
    reveal: row => virtualizer.scrollToIndex(row),
  }
}
