/** Finds one gauge in Prometheus's text format, version 0.0.4, or in OpenMetrics text. Pure. */
import { metricValueMax } from '../../../protocol/contract/peers/usage-rows.js'

export type GaugeReading = { readonly value: number } | { readonly fault: string }

const decimal = /^[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?$/i
/** The maximum length of a value, and of the part of it that an error quotes. */
const valueLengthMax = 64

/** Adds up all series of that name, whatever their labels. Other lines are not checked. The time is linear in the text. */
export function gaugeIn(text: string, name: string): GaugeReading {
  let sum: number | undefined
  for (let at = text.indexOf(name); at >= 0;) {
    const end = text.indexOf('\n', at)
    const line = text.slice(text.lastIndexOf('\n', at) + 1, end < 0 ? undefined : end).trim()
    at = end < 0 ? -1 : text.indexOf(name, end + 1)
    if (!line.startsWith(name) || !/^(?:[ \t{]|$)/.test(line.slice(name.length))) continue
    const [word = ''] = afterLabels(line.slice(name.length).trimStart()).trimStart().split(/[ \t]/, 1)
    if (word.length > valueLengthMax || !decimal.test(word))
      return { fault: `its value ${JSON.stringify(word.slice(0, valueLengthMax))} is not a number` }
    sum = (sum ?? 0) + Number(word)
  }
  if (sum === undefined) return { fault: 'the response has no series of that name' }
  // A node adds up the values of its tasks, and that sum must be valid too.
  return Math.abs(sum) <= metricValueMax / 1e6 ? { value: sum } : { fault: 'its value is too large' }
}

/** The value of a label may contain braces and escaped quotes. Returns '' if the labels do not end. */
function afterLabels(rest: string): string {
  if (!rest.startsWith('{')) return rest
  let isQuoted = false
  for (let at = 1; at < rest.length; at++) {
    if (isQuoted && rest[at] === '\\') at++
    else if (rest[at] === '"') isQuoted = !isQuoted
    else if (!isQuoted && rest[at] === '}') return rest.slice(at + 1)
  }
  return ''
}
