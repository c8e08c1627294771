/**
 * Prepares log lines for display: strips terminal escape codes, parses JSON lines and groups stack traces. Log search on the
 * nodes and the dashboard share these rules.
 */

/** A longer line is matched in parts of this many pieces, 1 MiB, so that a task without line breaks cannot fill the memory. */
export const piecesMax = 64

/** Control sequences, control strings and other escapes (ECMA-48 §5.3 to §5.6), single controls, and marks that reorder text. */
export const terminalCodes =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what it finds
  /\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-~])|[\0-\x08\v\f\x0e-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]|\r$/gm

/** Removes a terminal's codes. No code reaches over a line break, so the text may hold many lines. */
export function plainText(text: string): string {
  return text.replace(terminalCodes, '').replaceAll('\r', ' ')
}

export type LogField = readonly [name: string, value: string]

export interface JsonLine {
  readonly level: LogField | undefined
  readonly message: string
  /** The other fields. Those of an inner object have names such as `err.stack`. */
  readonly fields: readonly LogField[]
}

/** A longer line stays text, which bounds the work for each line. */
const jsonCharsMax = 64 * 1024
const depthMax = 3
const levelName = /^(?:level|lvl|levelname|severity|loglevel|log\.level|@l)$/i
const messageName = /^(?:msg|message|@m)$/i
const stringOrNumber = /"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g

/** Undefined unless the line is a JSON object with fields. */
export function jsonLine(text: string): JsonLine | undefined {
  if (!text.startsWith('{') || text.length > jsonCharsMax) return undefined
  try {
    const all = fieldsOf(parseExactly(text), [])
    const [level, message] = [levelName, messageName].map((form) => all.find(([name]) => form.test(name)))
    const fields = all.filter((field) => field !== level && field !== message)
    return all.length === 0 ? undefined : { level, message: message?.[1] ?? '', fields }
  } catch {
    return undefined // not JSON, or nested too deeply to print
  }
}

/** A 64-bit id would lose its last digits as a number, so it becomes a string. */
function parseExactly(text: string): object {
  const value = JSON.parse(text)
  if (!/\d{16}/.test(text)) return value
  return JSON.parse(text.replace(stringOrNumber, (token) => (/^-?\d{16}/.test(token) ? `"${token}"` : token)))
}

function fieldsOf(object: object, above: readonly string[]): LogField[] {
  return Object.entries(object).flatMap(([name, value]): LogField[] => {
    const path = [...above, name]
    const hasFields = typeof value === 'object' && value !== null && !Array.isArray(value) && Object.keys(value).length > 0
    if (hasFields && path.length < depthMax) return fieldsOf(value, path)
    return [[plainText(path.join('.')), plainText(typeof value === 'string' ? value : JSON.stringify(value))]]
  })
}

/** pino and Bunyan write the levels 10 to 60. */
const numberedLevels = ['trace', 'debug', 'info', 'warn', 'error', 'fatal']

export function levelText([, value]: LogField): string {
  return numberedLevels[Number(value) / 10 - 1] ?? value
}

/**
 * Whether a field is shown on the message's row. Timestamps are not, because the row has its own. Multi-line values go below the
 * row.
 */
export function isInline([name, value]: LogField): boolean {
  return !/^(?:time|ts|@?timestamp|@t)$/.test(name) && !value.includes('\n')
}

/**
 * The text that a search matches for a JSON line, in addition to the raw line: `error refused order=7`, with the other fields
 * below.
 */
export function jsonText({ level, message, fields }: JsonLine): string {
  const row = [level && levelText(level), message, ...fields.filter(isInline).map((field) => field.join('='))]
  const others = [level, ...fields.filter((field) => !isInline(field))]
  return [row.filter(Boolean).join(' '), ...others.map((field) => field?.join('='))].join('\n')
}

/** A quick test of raw JSON. If it fails, `jsonText` lacks this word of ASCII letters and digits. */
export function mayShow(word: string): (json: string) => boolean {
  const tens = numberedLevels.flatMap((name, at) => (name.includes(word.toLowerCase()) ? at + 1 : []))
  const asNumber = new RegExp(`": ?"?[${tens.join('')}]0\\b`)
  return (json) => json.includes(word) || (tens.length > 0 && asNumber.test(json))
}

/** A program writes a trace at once. These bounds keep indented output from becoming one endless trace. */
const traceMax = { pauseMs: 1_000, lines: 500, chars: 1024 * 1024, messageLines: 30 }
export const errorName = /(?:Error|Exception)(?: \[\w+\])?:/
const frame = /^(?:\t| {2}| ---|Caused by:|Stack trace:|stack backtrace:|#\d+ (?:\/|\{main|\[internal)|[}\]]$)/
const ofPython = /^(?:Traceback \(most recent call last\)|During handling of the above|The above exception was)/
const ofGo = /^(?:$|goroutine \d+ |created by |\[signal |\S+\(.*\)$)/

/** Finds the stack traces in one stream of one task. */
export class TraceFinder {
  #lastMs = -Infinity
  #lines = 0
  #chars = 0
  #state: 'python' | 'raised' | 'go' | undefined
  /** An error whose frames have not begun: the lines of its trace so far, and how many more its message may have. */
  #error: { lines: number; left: number } | undefined

  /** The most that the next call of `reach` can return. */
  get reachMax(): number {
    return this.#error?.lines ?? this.#lines
  }

  /**
   * How many lines before this one belong to its trace. Call it for every line, with its plain text.
   * A message of several lines looks like other output, so it joins its error only when the first frame follows.
   */
  reach(text: string, atMs: number): number {
    const fits = atMs - this.#lastMs <= traceMax.pauseMs && this.reachMax < traceMax.lines && this.#chars < traceMax.chars
    const start = text.slice(0, 500)
    const isPart = fits && this.#isPart(start)
    const isCall = isPart && /^\s+at /.test(start)
    if (ofPython.test(start)) this.#state = 'python'
    else if (/^(?:panic: |fatal error: |goroutine \d+ )/.test(start)) this.#state = 'go'
    else if (!isPart) this.#state = undefined
    // Python names the exception after its frames, without an indent.
    else if (this.#state === 'python' && /^\S/.test(start)) this.#state = 'raised'
    this.#lastMs = atMs
    this.#lines = 1 + (isCall ? this.reachMax : isPart ? this.#lines : 0)
    const error = fits && !isCall && this.#error?.left ? this.#error : undefined
    const isNewError = !isCall && !(isPart && error) && errorName.test(start)
    this.#chars = (isPart || (error && !isNewError) ? this.#chars : 0) + text.length
    if (isNewError) this.#error = { lines: this.#lines, left: traceMax.messageLines }
    else this.#error = error && { lines: error.lines + 1, left: error.left - 1 }
    return this.#lines - 1
  }

  #isPart(text: string): boolean {
    if (this.#state === 'python' || frame.test(text) || ofPython.test(text)) return true
    return this.#state === 'go' ? ofGo.test(text) : /^goroutine \d+ /.test(text) || (this.#state === 'raised' && text === '')
  }
}
