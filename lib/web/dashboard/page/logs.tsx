import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { LogRow } from '../protocol.js'
import { follow } from './connection.js'
import { Time } from './parts.js'

type Line = LogRow & { readonly id: number }

const linesMax = 500
// biome-ignore lint/suspicious/noControlCharactersInRegex: terminal colour codes begin with ESC
const colourCodes = /\u001b\[[\d;]*m/g

/** The output of all replicas of a service, ordered by time. */
export function Logs({ service }: { service: string }) {
  const [lines, setLines] = useState<readonly Line[]>([])
  const [frozen, setFrozen] = useState<readonly Line[] | undefined>(undefined)
  const [search, setSearch] = useState('')
  const [fault, setFault] = useState('')
  const box = useRef<HTMLDivElement>(null)
  const isAtEnd = useRef(true)
  useEffect(() => {
    let id = 0
    return follow<LogRow>(`logs/${service}`, {
      opened() {
        setLines([])
        setFault('')
      },
      lost: ({ message }) => setFault(message),
      received(rows) {
        const added = rows.map((row) => ({ ...row, id: id++, text: row.text.replace(colourCodes, '') }))
        setLines((was) => [...was, ...added].sort((a, b) => a.atMs - b.atMs).slice(-linesMax))
      },
    })
  }, [service])
  useLayoutEffect(() => {
    if (isAtEnd.current) box.current?.scrollTo(0, box.current.scrollHeight)
  }, [lines, frozen, search])
  const noteScroll = (): void => {
    const { scrollHeight, scrollTop, clientHeight } = box.current!
    isAtEnd.current = scrollHeight - scrollTop - clientHeight < 20
  }
  const shown = (frozen ?? lines).filter(({ source, text }) => `${source} ${text}`.toLowerCase().includes(search))
  return (
    <>
      <div class="row">
        <h2>Logs of all replicas</h2>
        <input
          class="end"
          type="search"
          aria-label="Search the logs"
          placeholder="Search"
          onInput={({ currentTarget }) => setSearch(currentTarget.value.toLowerCase())}
        />
        <button type="button" onClick={() => setFrozen(frozen ? undefined : lines)}>
          {frozen ? 'Resume' : 'Pause'}
        </button>
      </div>
      {fault !== '' && <p class="notice warn">Reconnecting: {fault}</p>}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the log */}
      <div ref={box} class="log" role="log" aria-live="off" tabIndex={0} onScroll={noteScroll}>
        {shown.map(({ id, atMs, source, isError, text }) => (
          <div key={id} class={isError ? 'stderr' : ''}>
            <Time atMs={atMs} /> <b>{source}</b> {text}
          </div>
        ))}
        {shown.length === 0 && <span class="muted">No lines.</span>}
      </div>
    </>
  )
}
