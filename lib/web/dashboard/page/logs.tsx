import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type LogRow, logLinesMax } from '../protocol.js'
import { follow } from './connection.js'
import { Fault, Panel, Time } from './parts.js'
import { useSite } from './site.js'

type Line = LogRow & { readonly id: number }

// biome-ignore lint/suspicious/noControlCharactersInRegex: terminal colour codes begin with ESC
const colourCodes = /\u001b\[[\d;]*m/g
/** A search costs every node some work, so typing starts one only after this pause. */
const typingMs = 400
const periods = {
  'Any time': '',
  'Last 5 minutes': 300_000,
  'Last hour': 3_600_000,
  'Last day': 86_400_000,
  'Between…': 'between',
}

/** The output of all replicas of a service, ordered by time. The nodes search it. */
export function Logs({ service }: { service: string }) {
  const [query, setQuery] = useState('')
  const { lines, notices, fault, isBusy } = useLines(service, query)
  const [frozen, setFrozen] = useState<readonly Line[] | undefined>(undefined)
  const box = useRef<HTMLDivElement>(null)
  const isAtEnd = useRef(true)
  useLayoutEffect(() => {
    if (isAtEnd.current) box.current?.scrollTo(0, box.current.scrollHeight)
  }, [lines, frozen])
  const noteScroll = (): void => {
    const { scrollHeight, scrollTop, clientHeight } = box.current!
    isAtEnd.current = scrollHeight - scrollTop - clientHeight < 20
  }
  const search = (next: string): void => {
    isAtEnd.current = true
    setFrozen(undefined)
    setQuery(next)
  }
  const shown = frozen ?? lines
  const { isOld } = useSite()
  const whyEmpty = isOld ? 'Logs can be read again once a leader answers.' : isBusy ? 'Asking the nodes…' : 'No lines so far.'
  const tools = (
    <div class="row">
      <Search onSearch={search} />
      <button type="button" onClick={() => setFrozen(frozen ? undefined : lines)}>
        {frozen ? 'Resume' : 'Pause'}
      </button>
    </div>
  )
  return (
    <Panel title="Logs" tools={tools}>
      {[fault, ...notices].map((text) => (
        <Fault key={text} text={text} />
      ))}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the log */}
      <div ref={box} class="log" role="log" aria-live="off" tabIndex={0} onScroll={noteScroll}>
        {shown.length === logLinesMax && (
          <div class="muted">Only the newest {logLinesMax} lines. Search to see earlier ones.</div>
        )}
        {shown.map(({ id, atMs, source, isError, text }) => (
          <div key={id} class={isError ? 'stderr' : ''}>
            <Time atMs={atMs} /> <b>{source}</b> {text}
          </div>
        ))}
        {shown.length === 0 && <span class="muted">{whyEmpty}</span>}
      </div>
    </Panel>
  )
}

function useLines(service: string, query: string) {
  const empty = { lines: [] as readonly Line[], notices: [] as readonly string[], fault: '', isBusy: true }
  const [state, setState] = useState(empty)
  useEffect(() => {
    let id = 0
    const hasEnd = new URLSearchParams(query).has('until')
    setState(empty)
    return follow<LogRow>(`logs/${service}?${query}`, {
      opened: () => setState({ ...empty, isBusy: hasEnd }),
      lost: ({ message }) => setState((was) => ({ ...was, isBusy: false, fault: `Trying again: ${message}` })),
      ...(hasEnd && { ended: () => setState((was) => ({ ...was, isBusy: false })) }),
      received(rows) {
        const notices = rows.filter(({ isNotice }) => isNotice).map(({ text }) => text)
        const added = rows
          .filter(({ isNotice }) => !isNotice)
          .map((row) => ({ ...row, id: id++, text: row.text.replace(colourCodes, '') }))
        setState((was) => ({
          ...was,
          lines: [...was.lines, ...added].sort((a, b) => a.atMs - b.atMs).slice(-logLinesMax),
          notices: [...new Set([...was.notices, ...notices])].slice(-20),
        }))
      },
    })
  }, [service, query])
  return state
}

function Search({ onSearch }: { onSearch: (query: string) => void }) {
  const form = useRef<HTMLFormElement>(null)
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined)
  const [isBetween, setBetween] = useState(false)
  const searchAfter = (delayMs: number) => (event: Event) => {
    event.preventDefault()
    clearTimeout(timer.current)
    timer.current = setTimeout(() => form.current && onSearch(queryOf(new FormData(form.current))), delayMs)
  }
  return (
    <form ref={form} class="row" onSubmit={searchAfter(0)} onInput={searchAfter(typingMs)}>
      <input name="grep" type="search" maxLength={256} aria-label="Search the logs" placeholder="Search on the nodes" />
      <select name="stream" aria-label="Stream">
        <option value="">Both streams</option>
        <option>stdout</option>
        <option>stderr</option>
      </select>
      <select name="period" aria-label="Time" onChange={({ currentTarget }) => setBetween(currentTarget.value === 'between')}>
        {Object.entries(periods).map(([label, value]) => (
          <option key={label} value={value}>
            {label}
          </option>
        ))}
      </select>
      {isBetween && <input name="since" type="datetime-local" step={1} aria-label="From" />}
      {isBetween && <input name="until" type="datetime-local" step={1} aria-label="To" />}
      <button type="submit" hidden />
    </form>
  )
}

function queryOf(form: FormData): string {
  const text = (name: string): string => (form.get(name) as string | null) ?? ''
  const timeOf = (name: string): number => new Date(text(name)).getTime()
  const periodMs = Number(text('period'))
  const since = periodMs > 0 ? Date.now() - periodMs : timeOf('since')
  const given = Object.entries({ grep: text('grep'), stream: text('stream'), since, until: timeOf('until') })
  return String(new URLSearchParams(given.filter(([, value]) => value).map(([name, value]) => [name, String(value)])))
}
