/**
 * Reads the colours of a log line (ECMA-48 §8.3.117, SGR) as names of CSS classes. The names come from fixed lists, so a task
 * cannot inject a style, hide its text, or choose a colour that is unreadable on the page.
 */
import { terminalCodes } from '../../../model/tasks/log-text.js'
import type { StyleChange } from './protocol.js'

interface Style {
  colour?: string | undefined
  background?: string | undefined
  weight?: string | undefined
  italic?: string | undefined
  underline?: string | undefined
}

/** Each change becomes an element on the page. The rest of a line with more changes is plain. */
export const styleChangesMax = 200
/** In the order of their codes, whose bits are red, green and blue. White is the page's text colour. */
const colours = ['grey', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', undefined]
const attributes: Readonly<Record<number, Style>> = {
  1: { weight: 'bold' },
  2: { weight: 'dim' },
  3: { italic: 'italic' },
  4: { underline: 'underline' },
  22: { weight: undefined },
  23: { italic: undefined },
  24: { underline: undefined },
  39: { colour: undefined },
  49: { background: undefined },
}

/** The positions refer to `plainText(line)`. Every line starts without a style. */
export function styleChangesOf(line: string): StyleChange[] {
  const changes: StyleChange[] = []
  let style: Style = {}
  let removed = 0
  for (const { 0: code, index } of line.matchAll(terminalCodes)) {
    const at = index - removed
    removed += code.length
    const parameters = /^.\[([\d;:]*)m$/.exec(code)?.[1]
    if (parameters === undefined) continue
    style = styleAfter(style, parameters)
    if (changes.at(-1)?.[0] === at) changes.pop()
    if (changes.length === styleChangesMax) return [...changes, [at, '']]
    const classes = classesOf(style)
    if (classes !== (changes.at(-1)?.[1] ?? '')) changes.push([at, classes])
  }
  return changes
}

/** Splits a part of a line where its style changes. `start` is the part's position in the line. */
export function styledRuns(part: string, start: number, changes: readonly StyleChange[]): [text: string, classes: string][] {
  const all: readonly StyleChange[] = [[0, ''], ...changes]
  return all.flatMap(([from, classes], at) => {
    const to = all[at + 1]?.[0] ?? Infinity
    const text = part.slice(Math.max(0, from - start), Math.max(0, to - start))
    return text === '' ? [] : [[text, classes]]
  })
}

function styleAfter(before: Style, parameters: string): Style {
  let style = before
  const fields = parameters.split(';').values()
  for (const field of fields) {
    const [code = 0, ...parts] = field.split(':').map(Number)
    const layer = /^(?:4|10)\d$/.test(String(code)) ? 'background' : 'colour'
    if (code === 0) style = {}
    else if (code === 38 || code === 48 || code === 58) {
      // The arguments follow after colons or after semicolons. 58 is the colour of an underline, which is not shown.
      const next = (): number => Number(fields.next().value)
      const mode = parts[0] ?? next()
      const values = parts.length > 0 ? parts.slice(1) : Array.from({ length: mode === 5 ? 1 : 3 }, next)
      if (code !== 58) style = { ...style, [layer]: mode === 5 ? paletteColour(values[0] ?? 0) : nearestColour(values.slice(-3)) }
    } else if (/^(?:3|4|9|10)[0-7]$/.test(String(code))) style = { ...style, [layer]: colours[code % 10] }
    else style = { ...style, ...attributes[code] }
  }
  return style
}

/** xterm's palette has 16 basic colours, a cube of 6 × 6 × 6, and 24 greys. */
function paletteColour(index: number): string | undefined {
  if (index < 16) return colours[index % 8]
  return index >= 232 ? 'grey' : nearestColour([36, 6, 1].map((step) => Math.floor((index - 16) / step) % 6))
}

/** The basic colour of the strong channels. */
function nearestColour(channels: readonly number[]): string | undefined {
  const middle = (Math.max(...channels) + Math.min(...channels)) / 2
  return colours[channels.reduce((bits, channel, at) => bits + (channel > middle ? 2 ** at : 0), 0)]
}

function classesOf({ colour, background, weight, italic, underline }: Style): string {
  const names = [colour, background && `on-${background}`, weight, italic, underline]
  return names.flatMap((name) => (name ? `ansi-${name}` : [])).join(' ')
}
