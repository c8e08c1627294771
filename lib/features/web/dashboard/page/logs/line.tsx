/**
 * Renders one line in the dashboard's log viewer, with search matches highlighted and JSON logs split into fields. A task's
 * output is only ever rendered as text, never as HTML.
 */
import { useMemo, useState } from 'preact/hooks'
import { isInline, type JsonLine, jsonLine, type LogField, levelText } from '../../../../../model/tasks/log-text.js'
import { styledRuns } from '../../log-colours.js'
import { lineHashOf, toneOfLevel } from '../../log-view.js'
import type { LogRow, StyleChange } from '../../protocol.js'
import { hueOfTask } from '../../summary.js'
import { formatDay, timeOfDay } from '../format.js'
import type { LogSearch } from './reader.js'

/** What all rows of one search share. */
export interface LineContext {
  readonly search: LogSearch
  readonly hrefOf: (search: LogSearch) => string
  readonly nameOf: (task: string) => string
}

/** The layout of a megabyte takes a browser most of a second, so a row shows this much until it is opened. */
const displayedMax = { chars: 1_000, traceChars: 8_000, fields: 12, marks: 20 }

export function Line(props: { row: LogRow; context: LineContext; isTrace: boolean; isTarget: boolean }) {
  const { row, context, isTrace, isTarget } = props
  return useMemo(() => {
    const { atMs, task, node, stream, text } = row
    const name = context.nameOf(task)
    const at = new Date(atMs).toISOString()
    const json = jsonLine(text)
    const tone = json?.level && toneOfLevel(levelText(json.level))
    return (
      <div class={`line from-${stream} ${tone ?? ''} ${isTrace ? 'trace' : ''}`} aria-current={isTarget || undefined}>
        {!isTrace && (
          <span class="origin">
            <a
              href={context.hrefOf({ task: context.search.task ?? '', at, line: lineHashOf(row) })}
              title="Show the lines around this one"
            >
              {formatDay(atMs) !== formatDay() && `${formatDay(atMs)} `}
              {timeOfDay(atMs) + at.slice(-5, -1)}
            </a>{' '}
            <b style={{ '--hue': String(hueOfTask(name)) }} title={`${stream} of ${task} on ${node}`}>
              {name}
            </b>{' '}
          </span>
        )}
        <span class="text">
          {json ? (
            <Json json={json} text={text} context={context} />
          ) : (
            <Text text={text} styles={row.styles} grep={context.search.grep} />
          )}
          {row.isOpen && <small> (incomplete line)</small>}
        </span>
      </div>
    )
  }, [row, context, isTrace, isTarget])
}

function Json({ json: { level, message, fields }, text, context }: { json: JsonLine; text: string; context: LineContext }) {
  const [isRaw, setRaw] = useState(false)
  const { grep } = context.search
  const searchFor = (field: LogField): string =>
    context.hrefOf({ ...context.search, at: '', line: '', grep: field.join('=').slice(0, 256) })
  const traces = fields.filter(([, value]) => value.includes('\n')).slice(0, displayedMax.fields)
  const short = fields.filter(isInline)
  return (
    <>
      {level && (
        <a class="badge" href={searchFor(level)} title="Search for this level">
          {levelText(level).slice(0, 12)}
        </a>
      )}
      <Text text={`${level ? ' ' : ''}${message}`} grep={grep} />
      {short.slice(0, displayedMax.fields).map((field) => (
        <span key={field[0]} class="field">
          {' '}
          <a href={searchFor(field)} title="Search for this value">
            {highlightMatches(field.join('=').slice(0, 200), grep)}
            {field.join('=').length > 200 && '…'}
          </a>
        </span>
      ))}{' '}
      <button type="button" aria-expanded={isRaw} aria-label="Raw log line" onClick={() => setRaw(!isRaw)}>
        {short.length > displayedMax.fields ? `+${short.length - displayedMax.fields}` : '{…}'}
      </button>
      {traces.map((field) => (
        <div key={field[0]} class="block">
          <Text text={field.join('=')} grep={grep} charsMax={displayedMax.traceChars} />
        </div>
      ))}
      {isRaw && <div class="block">{highlightMatches(text, grep)}</div>}
    </>
  )
}

interface TextProps {
  readonly text: string
  readonly grep: string | undefined
  readonly styles?: readonly StyleChange[] | undefined
  readonly charsMax?: number
}

/** Shows a long text truncated around its first match, with a button to expand it. */
function Text({ text, grep, styles, charsMax = displayedMax.chars }: TextProps) {
  const [isComplete, setComplete] = useState(false)
  if (text.length <= charsMax) return <>{highlightMatches(text, grep, styles)}</>
  const from = grep && !isComplete ? Math.max(0, text.search(patternOf(grep)) - charsMax / 2) : 0
  return (
    <>
      {from > 0 && '…'}
      {highlightMatches(isComplete ? text : `${text.slice(from, from + charsMax)}…`, grep, styles, from)}{' '}
      <button type="button" onClick={() => setComplete(!isComplete)}>
        {isComplete ? 'Show less' : `Show all ${text.length.toLocaleString('en')} characters`}
      </button>
    </>
  )
}

/** @param from The position of `text` in the line that `styles` describes. */
function highlightMatches(text: string, grep: string | undefined, styles: readonly StyleChange[] = [], from = 0) {
  const parts = grep ? text.split(patternOf(grep), 2 * displayedMax.marks) : []
  let end = from
  return [...parts, text.slice(parts.join('').length)].map((part, at) => {
    end += part.length
    if (at % 2 === 1 && at < parts.length) return <mark key={at}>{part}</mark>
    return styledRuns(part, end - part.length, styles).map(([run, classes], place) =>
      classes === '' ? (
        run
      ) : (
        <span key={place} class={classes}>
          {run}
        </span>
      ),
    )
  })
}

const patternOf = (grep: string): RegExp => new RegExp(`(${grep.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')})`, 'i')
