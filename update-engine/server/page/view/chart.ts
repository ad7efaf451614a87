import { type ComponentChild, h } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import uPlot from 'uplot'
import type { Line, Lines } from '../series.ts'
import { count, when } from '../words.ts'

const HEIGHT_PX = 112
const AXIS_PX = 46
const DAY_SECONDS = 86_400
/** Each line has its own dashes, for users who cannot tell the colours apart. The legend draws the same. */
const DASHES = [[], [7, 3], [2, 3], [9, 3, 2, 3], [4, 4]]
const dark = matchMedia('(prefers-color-scheme: dark)')

/** `Chart` shows how many machines there were, at each time: a canvas for the eye, and a legend with the numbers. */
export function Chart({ title, data }: { title: string; data: Lines | undefined }): ComponentChild {
  const [at, setAt] = useState<number>()
  const place = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  const names = JSON.stringify(data?.lines.map(({ name }) => name))
  useLayoutEffect(() => {
    if (place.current === null || data === undefined) return
    return keepPlot(place.current, data, plot, setAt)
  }, [names])
  useLayoutEffect(() => {
    if (data !== undefined) plot.current?.setData(dataOf(data))
  }, [data])
  const time = data?.times[at ?? -1]
  return h(
    'figure',
    null,
    h(
      'figcaption',
      null,
      h('b', null, title),
      h(
        'span',
        { class: 'time' },
        time === undefined ? '' : ` ${when(new Date(time * 1000).toISOString(), Date.now())}`,
      ),
    ),
    h(
      'ul',
      { class: 'legend' },
      data?.lines.map((line, index) => legendEntry(line, index, at ?? line.counts.length - 1)),
    ),
    data?.times.length === 0 ? h('p', { class: 'empty' }, 'Nothing was recorded in this time.') : null,
    h('div', { ref: place, class: 'plot', 'aria-hidden': true }),
  )
}

function legendEntry({ name, color, counts }: Line, index: number, at: number): ComponentChild {
  return h(
    'li',
    { key: name },
    h(
      'svg',
      { class: `line-${color}`, width: 22, height: 8, 'aria-hidden': true },
      h('line', { x1: 0, y1: 4, x2: 22, y2: 4, 'stroke-dasharray': DASHES[index]?.join(' ') }),
    ),
    ` ${name} `,
    h('b', null, count(counts[at] ?? 0)),
  )
}

/** Draws the chart, and redraws it when the colour scheme changes, until the returned function is called. */
function keepPlot(
  place: HTMLElement,
  data: Lines,
  plot: { current: uPlot | undefined },
  onTime: (at: number | undefined) => void,
): () => void {
  const draw = () => {
    const shown = plot.current?.data ?? dataOf(data)
    plot.current?.destroy()
    plot.current = new uPlot(optionsOf(place, data.lines, onTime), shown, place)
  }
  draw()
  const sizes = new ResizeObserver(() =>
    plot.current?.setSize({ width: place.clientWidth, height: HEIGHT_PX }),
  )
  sizes.observe(place)
  dark.addEventListener('change', draw)
  return () => {
    sizes.disconnect()
    dark.removeEventListener('change', draw)
    plot.current?.destroy()
    plot.current = undefined
  }
}

function dataOf({ times, lines }: Lines): uPlot.AlignedData {
  return [times, ...lines.map(({ counts }) => counts)]
}

function optionsOf(
  place: HTMLElement,
  lines: Line[],
  onTime: (at: number | undefined) => void,
): uPlot.Options {
  const style = getComputedStyle(place)
  const color = (name: string) => style.getPropertyValue(`--${name}`).trim()
  const axis: uPlot.Axis = {
    stroke: color('faint'),
    font: `11px ${style.fontFamily}`,
    grid: { stroke: color('edge'), width: 1 },
    ticks: { show: false },
  }
  return {
    width: place.clientWidth,
    height: HEIGHT_PX,
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 5 } },
    scales: {
      x: { range: timeRange },
      y: { range: (_plot, _min, max) => uPlot.rangeNum(0, Math.max(1, max), 0.1, true) },
    },
    axes: [
      { ...axis, size: 20, values: (_plot, times) => times.map(time => markOf(time, times)) },
      {
        ...axis,
        size: AXIS_PX,
        space: 20,
        incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5, 2e5, 5e5, 1e6],
        values: (_plot, counts) => counts.map(count),
      },
    ],
    series: [
      {},
      ...lines.map((line, index) => ({
        stroke: color(`line-${line.color}`),
        width: 1.5,
        dash: DASHES[index] ?? [],
        // A lone point is drawn as a dot, because a line needs two.
        points: { show: (plot: uPlot) => (plot.data[0]?.length ?? 0) < 2 },
      })),
    ],
    hooks: { setCursor: [({ cursor }) => onTime(cursor.idx ?? undefined)] },
  }
}

const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' })
const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' })

/** Returns the label of an axis tick: the time of day, or the date when ticks are at least a day apart. */
function markOf(seconds: number, all: number[]): string {
  const step = (all[1] ?? 0) - (all[0] ?? 0)
  return (step >= DAY_SECONDS ? day : clock).format(seconds * 1000)
}

/** The time axis shows an hour at least. Around the single point of a new server, uPlot would show years. */
function timeRange({ data: [times] }: uPlot): uPlot.Range.MinMax {
  const last = times[times.length - 1]
  return last === undefined ? [null, null] : [Math.min(times[0]!, last - 3600), last]
}
