/**
 * Draws the dashboard's line charts with uPlot. It is imported dynamically, so that the library loads only when a graph is shown.
 */
import uPlot from 'uplot'
import styles from 'uplot/dist/uPlot.min.css'

export interface Graph {
  update(timesMs: readonly number[], lines: readonly (number | null)[][]): void
  destroy(): void
}

interface GraphOptions {
  /** The name of a CSS variable for each line. */
  readonly colours: readonly string[]
  readonly text: (value: number) => string
  /** The scale's steps are powers of two. */
  readonly isBinary: boolean
  /** Receives the index of the point under the pointer. */
  readonly onPoint: (at: number | undefined) => void
}

const height = 120
const font = '11px system-ui, sans-serif'
const minute = new Intl.DateTimeFormat('en-GB', { timeStyle: 'short' })
const minuteSteps = [1, 2, 5, 10, 15, 30, 60].map((minutes) => minutes * 60_000)
const byteSteps = Array.from({ length: 30 }, (_, at) => 2 ** (20 + at))
const decimalSteps = Array.from({ length: 12 }, (_, at) => [1, 2, 5].map((step) => Number(`${step}e${at - 3}`))).flat()
const dark = matchMedia('(prefers-color-scheme: dark)')

document.head.appendChild(document.createElement('style')).textContent = styles

export function drawGraph(box: HTMLElement, { colours, text, isBinary, onPoint }: GraphOptions): Graph {
  const colour = (name: string) => (): string => getComputedStyle(document.body).getPropertyValue(name)
  const axis = { font, stroke: colour('--muted'), ticks: { show: false }, gap: 4 }
  const options: uPlot.Options = {
    width: box.clientWidth,
    height,
    ms: 1,
    legend: { show: false },
    padding: [8, 18, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: 'hour' } },
    scales: { y: { range: (_plot, _least, most) => [0, most > 0 ? most * 1.1 : 1] } },
    axes: [
      {
        ...axis,
        gap: 8,
        size: 24,
        space: 50,
        incrs: minuteSteps,
        grid: { show: false },
        values: (_plot, at) => at.map(minute.format),
      },
      {
        ...axis,
        incrs: isBinary ? byteSteps : decimalSteps,
        size: (_plot, labels) => widthOf(labels ?? []) + 8,
        space: 28,
        grid: { stroke: colour('--sunken'), width: 1 },
        values: (_plot, at) => at.map(text),
      },
    ],
    series: [{}, ...colours.map((name) => ({ stroke: colour(name), width: 1.5, points: { show: false, filter: lonePoints } }))],
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)] },
  }
  const plot = new uPlot(options, [[], ...colours.map(() => [])], box)
  const sizes = new ResizeObserver(() => plot.setSize({ width: box.clientWidth, height }))
  const redraw = (): void => plot.redraw()
  sizes.observe(box)
  dark.addEventListener('change', redraw)
  return {
    update: (timesMs, lines) => plot.setData([[...timesMs], ...lines]),
    destroy() {
      sizes.disconnect()
      dark.removeEventListener('change', redraw)
      plot.destroy()
    },
  }
}

/** The width of the widest label, in CSS pixels. */
function widthOf(labels: readonly string[]): number {
  const context = document.createElement('canvas').getContext('2d') as CanvasRenderingContext2D
  context.font = font
  return Math.ceil(Math.max(0, ...labels.map((label) => context.measureText(label).width)))
}

/** A point between two gaps is part of no line, so it is drawn as a dot. */
function lonePoints({ data }: uPlot, series: number): number[] {
  const line = Array.from(data[series] ?? [], (value) => typeof value === 'number')
  return line.flatMap((isSet, at) => (isSet && !line[at - 1] && !line[at + 1] ? [at] : []))
}
