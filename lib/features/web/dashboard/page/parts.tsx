/** Small components that the dashboard's pages share. A `tone` is a status colour. */
import type { ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { DashboardMetrics, StatusTone } from '../protocol.js'
import { hueOf } from '../summary.js'
import {
  formatByteCount,
  formatCpu,
  formatDay,
  formatLatency,
  formatPercent,
  formatRate,
  formatTimeSpan,
  timeOfDay,
} from './format.js'
import { useKept } from './place.js'

export function Panel(props: { title: string; tools?: ComponentChildren; children: ComponentChildren }) {
  return (
    <section class="panel" aria-label={props.title}>
      <div class="row heading">
        <h2>{props.title}</h2>
        {props.tools}
      </div>
      {props.children}
    </section>
  )
}

/** A page's heading. It takes the focus, so that keyboard navigation starts from the top. */
export function Title({ kind, name, children }: { kind?: string; name: string; children?: ComponentChildren }) {
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => {
    document.title = `${name} · skein`
    heading.current?.focus({ preventScroll: true })
    return () => {
      document.title = 'skein dashboard'
    }
  }, [name])
  return (
    <div class="row title">
      <h2 ref={heading} tabIndex={-1}>
        {kind && <span class="muted">{kind}</span>} {name}
      </h2>
      {children}
    </div>
  )
}

export function FilterInput(props: { placeholder: string; value: string | undefined; onChange: (text: string) => void }) {
  return (
    <input
      type="search"
      aria-label="Filter"
      placeholder={props.placeholder}
      value={props.value ?? ''}
      onInput={({ currentTarget }) => props.onChange(currentTarget.value)}
    />
  )
}

export function Badge({ tone, children }: { tone: StatusTone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>
}

export function ErrorNotice({ text }: { text: string | undefined }) {
  return text ? <p class="notice warn">{text}</p> : null
}

/** A list of terms and values. Terms without a value are left out. */
export function DetailList({ facts }: { facts: Readonly<Record<string, ComponentChildren>> }) {
  const input = Object.entries(facts).filter(([, value]) => (Array.isArray(value) ? value.length > 0 : value))
  return (
    <dl class="facts">
      {input.map(([term, value]) => (
        <div key={term}>
          <dt>{term}</dt>
          <dd class="row">{value}</dd>
        </div>
      ))}
    </dl>
  )
}

export function labelsOf(labels: readonly string[]) {
  return labels.slice(0, 50).map((label) => (
    <span key={label} class="label">
      {label}
    </span>
  ))
}

/** Only an address that a browser can open becomes a link. */
export function linksOf(urls: readonly string[] = []) {
  return urls.slice(0, 50).map((url) =>
    /^https?:\/\/[^*]+$/.test(url) ? (
      <a key={url} href={url} target="_blank" rel="noreferrer">
        {url}
      </a>
    ) : (
      <span key={url}>{url}</span>
    ),
  )
}

/** @param of The number of a version or a release. */
export function Changes({ of, changes }: { of: number; changes: readonly string[] }) {
  const [displayed, more] = useShowMore(`changes ${of}`, changes, 8)
  return (
    <div class="changes">
      {displayed.map((text) => (
        <code key={text}>{text}</code>
      ))}
      {more}
    </div>
  )
}

/** A bar of coloured segments. It is hidden from screen readers, because the same numbers are always shown next to it as text. */
export function Bar({ total, parts }: { total: number; parts: Partial<Record<StatusTone, number>> }) {
  return (
    <span class="bar" aria-hidden="true">
      {Object.entries(parts).map(([tone, amount]) => (
        <i key={tone} class={tone} style={{ width: formatPercent(amount, total) }} />
      ))}
    </span>
  )
}

export const metricColumns = [
  { name: 'requestsPerSecond', label: 'Requests', text: formatRate },
  { name: 'errorsPerSecond', label: 'Errors', text: formatRate },
  { name: 'latencyMs', label: 'Latency', text: formatLatency },
  { name: 'cpus', label: 'CPU', text: formatCpu },
  { name: 'memoryBytes', label: 'Memory', text: formatByteCount },
] as const

/** The heads and the cells of a table's metrics. A column in which nothing is measured, or only zeros, is left out. */
export function metricCells(all: readonly (DashboardMetrics | undefined)[]) {
  const columns = metricColumns.filter(({ name }) => all.some((row) => (name === 'cpus' ? row?.cpus !== undefined : row?.[name])))
  const heads = columns.map(({ label }) => (
    <th key={label} class="figure">
      {label}
    </th>
  ))
  const cellsOf = (metrics: DashboardMetrics = {}) =>
    columns.map(({ name, label, text }) => {
      const value = metrics[name]
      return (
        <td key={name} class={name === 'errorsPerSecond' && value ? 'figure stderr' : 'figure'} data-label={label}>
          {value !== undefined && text(value)}
        </td>
      )
    })
  return { heads, cellsOf }
}

/**
 * Returns the first items, and a button for more. Every list is drawn this way, so the page's size is bounded.
 * @param key Names the list within its page.
 * @param isKept Chooses items that stay even when others push them past the limit.
 */
export function useShowMore<T>(
  key: string,
  items: readonly T[],
  count: number,
  isKept?: (item: T) => boolean,
): [readonly T[], ComponentChildren] {
  const [limit, setLimit] = useKept(`more ${key}`, count)
  const displayed = items.filter((item, at) => at < limit || isKept?.(item))
  const more = items.length > displayed.length && (
    <button type="button" class="more" onClick={() => setLimit(limit * 3)}>
      Show more ({items.length - displayed.length} left)
    </button>
  )
  return [displayed, more]
}

export function Time({ atMs }: { atMs: number }) {
  return (
    <time>
      {formatDay(atMs) !== formatDay() && `${formatDay(atMs)} `}
      {timeOfDay(atMs)}
    </time>
  )
}

export function Age({ sinceMs }: { sinceMs: number }) {
  const [, setNowMs] = useState(0)
  const ageMs = Date.now() - sinceMs
  useEffect(() => {
    const timer = setTimeout(() => setNowMs(Date.now()), ageMs < 100_000 ? 1_000 : 30_000)
    return () => clearTimeout(timer)
  })
  return <span title={`since ${formatDay(sinceMs)} ${timeOfDay(sinceMs)}`}>{formatTimeSpan(ageMs)}</span>
}

export function colourOf(name: string): Record<string, string> {
  return { '--hue': String(hueOf(name)) }
}
