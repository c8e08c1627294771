/**
 * The dashboard's log viewer for a stack, a service or a task: as a full page, as a panel on a service's page, and as an excerpt
 * in an alert.
 */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { lastLinesOf } from '../../log-view.js'
import type { LogRow, ServiceRow } from '../../protocol.js'
import { hrefOf, queryOf } from '../address.js'
import { useDashboard } from '../dashboard-state.js'
import { ErrorNotice, Panel, Title } from '../parts.js'
import { keepSoon, kept, replaceAddress, useKept } from '../place.js'
import type { LineContext } from './line.js'
import { Lines } from './lines.js'
import { invalidTimeWarnings, type LogBookmark, LogReader, type LogSearch, readPage } from './reader.js'
import { Search } from './search.js'

interface Subject {
  readonly kind: 'logs' | 'stack-logs'
  readonly name: string
  readonly services: readonly ServiceRow[]
}

export function LogPage({ query, ...subject }: Subject & { query: string }) {
  const { kind, name, services } = subject
  const log = useLog(subject, query)
  const { search } = log.context
  const ofService = useDashboard().tasks.filter(({ service }) => kind === 'logs' && service === services[0]?.id)
  const slots = ofService.map(({ slot }) => String(slot)).slice(0, 200)
  const tasks = new Set([...slots, ...(search.task ? [search.task.replace(/\..*/, ''), search.task] : [])])
  const stack = kind === 'logs' && services[0]?.stack
  return (
    <div class="panel logs log-page">
      <Title kind="Logs" name={search.task ? `${name}.${search.task.split('.')[0]}` : name}>
        {stack && (
          <a class="end" href={hrefOf('stack-logs', stack, { ...search, task: '' })}>
            Stack’s logs
          </a>
        )}
      </Title>
      <Search
        search={search}
        tasks={Array.from(tasks, (task) => [task, `Task ${task.replace('.', ', attempt ')}`])}
        onSearch={(next) => replaceAddress(log.context.hrefOf(next))}
      />
      <Log {...log} />
    </div>
  )
}

export function LogPanel({ service }: { service: ServiceRow }) {
  const [query, setQuery] = useKept('log search', '')
  const log = useLog({ kind: 'logs', name: service.name, services: [service] }, query)
  return (
    <Panel title="Logs" tools={<a href={log.context.hrefOf(log.context.search)}>Fill the window</a>}>
      <div class="logs">
        <Search search={log.context.search} tasks={[]} onSearch={(next) => setQuery(queryOf({ ...next }))} />
        <Log {...log} />
      </div>
    </Panel>
  )
}

function useLog({ kind, name, services }: Subject, query: string) {
  const [, setDrawn] = useState({})
  const { nodes, isOld } = useDashboard()
  const ids = services.map(({ id }) => id).sort()
  const log = useMemo(() => {
    const search: LogSearch = Object.fromEntries(new URLSearchParams(query))
    const names = new Map(services.map((service) => [service.id, service.name.replace(`${service.stack}_`, '')]))
    const nameOf = (task: string): string => task.replace(/^(\w+)(\.\d+).*/, (_, id, slot) => `${names.get(id)}${slot}`)
    const context: LineContext = { search, nameOf, hrefOf: (next) => hrefOf(kind, name, { ...next }) }
    const redraw = (): void => setDrawn({})
    const nameChars = Math.min(24, 2 + Math.max(...Array.from(names.values(), ({ length }) => length)))
    const left = kept<{ query: string; bookmark: LogBookmark | undefined }>('log')
    const reader = new LogReader(ids, search, redraw, left?.query === query ? left.bookmark : undefined)
    return { reader, context, redraw, name, nameChars, onMove: () => keepSoon('log', { query, bookmark: reader.bookmark }) }
  }, [ids.join(), query])
  useEffect(() => log.reader.start(), [log])
  useEffect(() => {
    if (!isOld) log.reader.noteReadyNodes(nodes.filter(({ state }) => state === 'ready').map(({ name }) => name))
  }, [log, nodes, isOld])
  return log
}

function Log({ nameChars, ...log }: ReturnType<typeof useLog>) {
  return (
    <div class="logs" style={{ '--name': `${nameChars}ch` }}>
      <div class="gaps">
        {[...invalidTimeWarnings(log.context.search), log.reader.fault, ...log.reader.notices].map((text) => (
          <ErrorNotice key={text} text={text} />
        ))}
      </div>
      <Lines key={log.reader} {...log}>
        <Download {...log} />
      </Lines>
    </div>
  )
}

function Download({ reader, context, name }: { reader: LogReader; context: LineContext; name: string }) {
  const [{ lines, fault }, setState] = useState<{ lines?: number; fault?: string }>({})
  const textOf = ({ atMs, task, node, text }: LogRow) =>
    `${new Date(atMs).toISOString()} ${context.nameOf(task)}@${node} | ${text}\n`
  const download = async (): Promise<void> => {
    setState({ lines: 0 })
    try {
      const href = URL.createObjectURL(await reader.download(textOf, (lines) => setState({ lines })))
      Object.assign(document.createElement('a'), { href, download: `${name}.log` }).click()
      setTimeout(() => URL.revokeObjectURL(href), 60_000)
      setState({})
    } catch (error) {
      setState({ fault: `The download failed: ${(error as Error).message}` })
    }
  }
  return (
    <>
      <button type="button" class="small" disabled={lines !== undefined} onClick={() => void download()}>
        {lines === undefined ? 'Download' : `${lines.toLocaleString('en')} lines…`}
      </button>
      <ErrorNotice text={fault} />
    </>
  )
}

/** Enough to reach the start of a long stack trace. */
const lastLines = 300

/** What a task wrote before it ended. In a crash loop, the lines stay until those of the next attempt have arrived. */
export function LastLines({ task }: { task: string }) {
  const [text, setText] = useState('Loading recent logs…')
  const { isOld } = useDashboard()
  useEffect(() => {
    const stop = new AbortController()
    readPage(`logs/${task}?lines=${lastLines}`, stop.signal).then(
      ({ rows, notices = [] }) => {
        setText(lastLinesOf(rows).join('\n').trimEnd() || ['No logs were found for this task.', ...notices].join('\n'))
      },
      (error: Error) => stop.signal.aborted || setText(`The last lines cannot be read: ${error.message}`),
    )
    return () => stop.abort()
  }, [task, isOld])
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the lines
    <div class="log last-lines" tabIndex={0}>
      {text}
    </div>
  )
}
