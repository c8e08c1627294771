/** Small pieces that several panels use. */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { Tone } from '../protocol.js'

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

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>
}

export function Labels({ labels }: { labels: readonly string[] }) {
  return (
    <>
      {labels.map((label) => (
        <span key={label} class="label">
          {label}
        </span>
      ))}
    </>
  )
}

/** A bar of coloured parts. The same numbers always stand beside it as text. */
export function Bar({ total, parts }: { total: number; parts: Partial<Record<Tone, number>> }) {
  return (
    <span class="bar" aria-hidden="true">
      {Object.entries(parts).map(([tone, amount]) => (
        <i key={tone} class={tone} style={{ width: percent(amount, total) }} />
      ))}
    </span>
  )
}

/** Returns the first items, and a button for more. Every list is drawn this way, so the page's size is bounded. */
export function useFirst<T>(items: readonly T[], count: number): [readonly T[], ComponentChildren] {
  const [limit, setLimit] = useState(count)
  const more = items.length > limit && (
    <button type="button" class="more" onClick={() => setLimit(limit * 3)}>
      Show more ({items.length - limit} left)
    </button>
  )
  return [items.slice(0, limit), more]
}

export function percent(amount: number, total: number): string {
  return `${total > 0 ? Math.min(100, (100 * amount) / total) : 0}%`
}

export function bytes(count: number): string {
  return count >= 2 ** 30 ? `${Number((count / 2 ** 30).toFixed(1))} GiB` : `${Math.round(count / 2 ** 20)} MiB`
}

const timeFormat = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' })
const dayFormat = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' })

export function Time({ atMs }: { atMs: number }) {
  const day = dayFormat.format(atMs)
  return (
    <time>
      {day !== dayFormat.format() && `${day} `}
      {timeFormat.format(atMs)}
    </time>
  )
}

/** No reds or yellows: those mean trouble. */
const hues = [215, 160, 300, 188, 268, 110, 240]

export function colourOf(index: number): Record<string, string> {
  return { '--hue': String(hues[index % hues.length] ?? hues[0]) }
}
