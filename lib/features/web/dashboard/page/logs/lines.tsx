/**
 * The virtualised scrolling list of the dashboard's log viewer. It renders only the rows near the one that the user is reading,
 * and keeps that row in place while others are loaded or dropped.
 */
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { entriesOf } from '../../../../../model/tasks/log-excerpt.js'
import { indexOf } from '../../log-view.js'
import type { LogRow } from '../../protocol.js'
import { Line, type LineContext } from './line.js'
import type { LogReader } from './reader.js'

interface LinesProps {
  readonly reader: LogReader
  readonly context: LineContext
  readonly redraw: () => void
  /** Called when the reader's bookmark may have changed. */
  readonly onMove: () => void
  readonly children?: ComponentChildren
}

/** Enough for several screens. More rows would slow down rendering when logs arrive quickly. */
const drawnRows = 500

/**
 * `reader.reading` is the row that is kept in place. While it is undefined, the list follows the end of the log. `earlierMs` and
 * `laterMs` are set if there are more lines to load on that side.
 */
export function Lines({ reader, context, redraw, onMove, children }: LinesProps) {
  const box = useRef<HTMLDivElement>(null)
  /** The last scroll position that was handled. */
  const handledTop = useRef(0)
  const { rows, earlierMs, laterMs } = reader.logWindow
  const elements = () => [...box.current!.querySelectorAll<HTMLElement>('.line')]
  const at = indexOf(rows, reader.reading)
  const from = Math.max(0, Math.min(at - drawnRows / 2, rows.length - drawnRows))
  const [hasFirst, hasLast] = [from === 0, from + drawnRows >= rows.length]
  const entries = entriesOf(rows.slice(from, from + drawnRows))
  const drawn = entries.flat()

  /** Records the row at the top of the box. */
  const anchorTopRow = (): void => {
    const { scrollTop: top } = box.current!
    const all = elements()
    const index = all.findIndex(({ offsetTop, offsetHeight }) => offsetTop + offsetHeight > top)
    reader.reading = drawn[index]
    reader.offset = (all[index]?.offsetTop ?? 0) - top
    handledTop.current = top
    redraw()
  }
  const noteScroll = (): void => {
    if (box.current === null) return // the report came after the page was left
    const { scrollTop, scrollHeight, clientHeight } = box.current
    if (Math.abs(scrollTop - handledTop.current) < 1) return
    anchorTopRow()
    const below = scrollHeight - scrollTop - clientHeight
    if (hasFirst && scrollTop < 2 * clientHeight) reader.load('earlier')
    if (hasLast && below < 2 * clientHeight) reader.load('later')
    if (hasLast && below < 4 && laterMs === undefined) reader.reading = undefined
  }
  // The browser reports a scroll only with its next frame. New lines must not undo the scroll meanwhile.
  const unreported = box.current ? box.current.scrollTop - handledTop.current : 0
  useLayoutEffect(() => {
    const view = box.current!
    const element = reader.reading && elements()[drawn.indexOf(rows[at] as LogRow)]
    const offset = reader.offset ?? view.clientHeight / 3
    const top = Math.max(0, Math.min(view.scrollHeight - view.clientHeight, element ? element.offsetTop - offset : Infinity))
    // Setting the position would end a smooth scroll.
    if (Math.abs(view.scrollTop - top - unreported) >= 1) view.scrollTop = top + unreported
    handledTop.current = view.scrollTop - unreported
    if (reader.isReady) onMove()
  })

  const edge = (side: 'earlier' | 'later') => (
    <button type="button" class="more" onClick={() => [anchorTopRow(), reader.load(side)]}>
      {reader.loading.has(side) ? 'Loading logs…' : `Show ${side} lines`}
    </button>
  )
  const isAtEnd = reader.reading === undefined
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the log */}
      <div ref={box} class="log lines" role="log" aria-live="off" tabIndex={0} onScroll={noteScroll}>
        {hasFirst && earlierMs !== undefined && edge('earlier')}
        {entries.flatMap((entry) =>
          entry.map((row) => (
            <Line key={row} row={row} context={context} isTrace={row !== entry[0]} isTarget={row === reader.target} />
          )),
        )}
        {hasLast && reader.isReady && laterMs !== undefined && edge('later')}
        {rows.length === 0 && <p class="muted">{whyEmpty(reader, context)}</p>}
      </div>
      <div class="row">
        <small class="coverage">
          {rows.length > 0 &&
            `${coverageOf(reader)} ${context.search.grep ? 'Click a timestamp to see the surrounding lines.' : ''}`}
        </small>
        {children}
        {(reader.isLive || !isAtEnd) && rows.length > 0 && (
          <button type="button" class="small" onClick={isAtEnd ? anchorTopRow : () => reader.toEnd()}>
            {isAtEnd ? 'Pause' : context.search.until ? 'Jump to end' : 'Follow'}
          </button>
        )}
      </div>
    </>
  )
}

function coverageOf({ logWindow: { rows, earlierMs, laterMs }, notices }: LogReader): string {
  const count = `${rows.length.toLocaleString('en')} ${rows.length === 1 ? 'line' : 'lines'}`
  const more = [earlierMs !== undefined && 'earlier', laterMs !== undefined && 'later'].filter(Boolean).join(' and ')
  if (more) return `${count} loaded. Scroll for ${more} ones.`
  return notices.length > 0 ? `${count}. Some may be missing: see above.` : `${count} in all.`
}

function whyEmpty({ isReady, fault, notices }: LogReader, { search }: LineContext): string {
  if (!isReady) return fault ? 'The lines could not be read.' : 'Loading logs…'
  const which = notices.length > 0 ? 'No line that could be read' : 'No line'
  if (search.grep) return `${which} matches “${search.grep}”.`
  return Object.values(search).some(Boolean) ? `${which} matches these filters.` : `${which} so far.`
}
