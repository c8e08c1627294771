/** The search bar of the dashboard's log viewer, with filters for text, task, stream and time. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type LogSearch, logPeriods } from './reader.js'

/** A search costs every node some work, so typing starts one only after this pause. */
const typingMs = 400

/** @param tasks The choices for `task`, each with its label. */
export function Search(props: { search: LogSearch; tasks: readonly string[][]; onSearch: (search: LogSearch) => void }) {
  const { search, tasks, onSearch } = props
  const [draft, setDraft] = useState(search)
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined)
  useLayoutEffect(() => {
    setDraft(search)
    return () => clearTimeout(timer.current)
  }, [search])
  const change = (changes: LogSearch, delayMs = 0): void => {
    const next = { ...draft, ...changes }
    setDraft(next)
    clearTimeout(timer.current)
    timer.current = setTimeout(() => onSearch(next), delayMs)
  }
  const choice = (label: string, value: string | undefined, options: readonly string[][], of: (value: string) => LogSearch) => (
    <select aria-label={label} value={value ?? ''} onInput={({ currentTarget }) => change(of(currentTarget.value))}>
      {options.map(([key, text = key]) => (
        <option key={key} value={key}>
          {text}
        </option>
      ))}
    </select>
  )
  // While a time is half typed its value is empty, so the field keeps its own text.
  const time = (label: string, name: 'since' | 'until') => (
    <input
      type="datetime-local"
      step={1}
      aria-label={label}
      ref={(input) => {
        if (input && input !== document.activeElement) input.value = localTime(draft[name])
      }}
      onInput={({ currentTarget }) => change({ last: 'between', [name]: new Date(currentTarget.value).toJSON() ?? '' }, typingMs)}
    />
  )
  const period = draft.since || draft.until ? 'between' : draft.at ? 'around' : draft.last
  const times = [['', 'Any time'], ...Array.from(logPeriods, ([key, { label }]) => [key, label]), ['between', 'Between…']]
  if (draft.at) times.push(['around', `Around ${localTime(draft.at).slice(11)}`])
  return (
    <div class="row search">
      <input
        type="search"
        maxLength={256}
        aria-label="Search the logs"
        placeholder="Search on the nodes"
        value={draft.grep ?? ''}
        onInput={({ currentTarget }) => change({ grep: currentTarget.value }, typingMs)}
        onKeyDown={({ key }) => key === 'Enter' && change({})}
      />
      {tasks.length > 0 && choice('Task', draft.task, [['', 'All tasks'], ...tasks], (task) => ({ task }))}
      {choice('Stream', draft.stream, [['', 'Both streams'], ['stdout'], ['stderr']], (stream) => ({ stream }))}
      {choice('Time', period, times, (last) => ({ last, since: '', until: '', at: '', line: '' }))}
      {period === 'between' && time('From', 'since')}
      {period === 'between' && time('To', 'until')}
    </div>
  )
}

/** In the browser's time zone, as a `datetime-local` field takes it. */
function localTime(iso = ''): string {
  const time = new Date(iso)
  return new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toJSON()?.slice(0, 19) ?? ''
}
