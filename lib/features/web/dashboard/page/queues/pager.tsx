/** Cursor-based pagination buttons for the dashboard's lists of queue jobs and schedules. */
import { formatNumber } from '../format.js'

interface PagerProps {
  /** The cursors of the pages visited so far, ending with that of the requested page. */
  readonly cursors: readonly string[]
  readonly setCursors: (cursors: readonly string[]) => void
  /** The page being displayed, which is the previous one until the requested one arrives. */
  readonly shown: { readonly after: string | undefined; readonly next: string | undefined } | undefined
  readonly total: number
  readonly order: string
}

export function Pager({ cursors, setCursors, shown, total, order }: PagerProps) {
  const [after, next] = [cursors.at(-1), shown?.next]
  if ((after ?? next) === undefined) return null
  const hasNext = next !== undefined && shown?.after === after
  return (
    <div class="row pager">
      <small>
        Page {cursors.length + 1} · {formatNumber(total)} in all, {order}
      </small>
      <button type="button" class="small end" aria-disabled={!after} onClick={() => setCursors([])}>
        First
      </button>
      <button type="button" class="small" aria-disabled={!after} onClick={() => setCursors(cursors.slice(0, -1))}>
        Previous
      </button>
      <button type="button" class="small" aria-disabled={!hasNext} onClick={() => hasNext && setCursors([...cursors, next])}>
        Next
      </button>
    </div>
  )
}
