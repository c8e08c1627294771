/** The dashboard's graphs of the last hour's metrics. The chart library is loaded with the first graph. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { DashboardMetrics, Throughput, UsageDataPoint } from '../protocol.js'
import { formatShare, timeOfDay } from './format.js'
import type { Graph as Drawn } from './lazy/graphs.js'
import { ErrorNotice, metricColumns, Panel } from './parts.js'
import { useRead } from './use-cluster.js'

/** The managers add a point this often. */
const stepMs = 10_000
/** A young service fills the width, but its graph spans at least five minutes. */
const pointsMin = 30

type Series = keyof DashboardMetrics | keyof Throughput

interface GraphProps {
  readonly column: { readonly name: Series; readonly label: string; readonly text: (value: number) => string }
  readonly names: readonly Series[]
  readonly points: readonly (UsageDataPoint & Partial<Throughput>)[]
  /** The time that the points cover, for screen readers. */
  readonly period: string
}

/** A second line in the same graph. */
const secondarySeries: Partial<Record<Series, readonly [keyof DashboardMetrics, string]>> = {
  latencyMs: ['latencyP95Ms', 'p95'],
  memoryBytes: ['hostMemoryBytes', 'host'],
}

const hostCpuColumn = { name: 'hostCpus', label: 'Host CPU', text: formatShare } as const

/** @param cores The size of a node, whose host CPU is shown as a share of it. */
export function Graphs({ of, path, cores = 0 }: { of: 'service' | 'stack' | 'node'; path: string; cores?: number }) {
  const { answer = [], fault } = useRead('history', `${path}?of=${of}`, { everyMs: stepMs })
  const namesOf = ({ name }: { name: keyof DashboardMetrics }) =>
    [name, secondarySeries[name]?.[0] ?? []].flat().filter((each) => answer.some((point) => point[each] !== undefined))
  const measured = [...metricColumns, ...(cores > 0 ? [hostCpuColumn] : [])].filter((column) => namesOf(column).length > 0)
  const missing = metricColumns.filter((column) => !measured.includes(column)).map(({ label }) => label)
  const first = answer.findIndex((point) => Object.keys(point).length > 1)
  const points = answer
    .slice(Math.max(0, Math.min(first, answer.length - pointsMin)))
    .map((point) => (point.hostCpus === undefined ? point : { ...point, hostCpus: point.hostCpus / cores }))
  if (measured.length === 0 && fault === undefined) return null
  return (
    <Panel title="Last hour" tools={missing.length > 0 && <small>No metrics for: {missing.join(', ')}</small>}>
      <ErrorNotice text={fault} />
      <div class="graphs">
        {measured.map((column) => (
          <Graph key={namesOf(column).join()} column={column} names={namesOf(column)} points={points} period="in the last hour" />
        ))}
      </div>
    </Panel>
  )
}

export function Graph({ column, names, points, period }: GraphProps) {
  const { name, label, text } = column
  const box = useRef<HTMLDivElement>(null)
  const [drawn, setDrawn] = useState<Drawn | undefined>(undefined)
  const [fault, setFault] = useState('')
  const [pointed, setPointed] = useState<number | undefined>(undefined)
  useEffect(() => {
    const colours = names.map((each) =>
      each !== name ? '--muted' : name === 'errorsPerSecond' || name === 'failed' ? '--bad' : '--accent',
    )
    const drawing = import('./lazy/graphs.js').then(
      ({ drawGraph }) =>
        drawGraph(box.current ?? document.createElement('div'), {
          colours,
          text,
          isBinary: name === 'memoryBytes',
          onPoint: setPointed,
        }),
      () => void setFault('The graph could not be loaded. Reload the page.'),
    )
    void drawing.then(setDrawn)
    return () => void drawing.then((graph) => graph?.destroy())
  }, [])
  useEffect(() => {
    drawn?.update(
      points.map(({ atMs }) => atMs),
      names.map((each) => points.map((point) => point[each] ?? null)),
    )
  }, [drawn, points])
  // The newest step may not be complete yet.
  const point = points[pointed ?? -1] ?? points.slice(-2).findLast((each) => names.some((name) => each[name] !== undefined))
  const [secondName, secondLabel] = secondarySeries[name] ?? []
  const [value, second] = [point?.[name], secondName && point?.[secondName]]
  const highest = Math.max(...points.flatMap((each) => names.map((name) => each[name] ?? 0)))
  return (
    <figure>
      <figcaption class="row">
        {label} <b>{value === undefined ? '–' : text(value)}</b>
        <small>{second !== undefined && `${secondLabel} ${text(second)}`}</small>
        <small class="end">{pointed !== undefined && point && timeOfDay(point.atMs)}</small>
      </figcaption>
      <ErrorNotice text={fault} />
      <div ref={box} role="img" aria-label={`${label} ${period}: at most ${text(highest)}`} />
    </figure>
  )
}
