/** Finds the gaps that daylight saving leaves in local time. Pure. */
import { dayMs } from '../../base/clock.js'

const formats = new Map<string, Intl.DateTimeFormat>()

/** Local time minus UTC, in milliseconds. */
export function offsetMs(timeZone: string, atMs: number): number {
  const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  formats.set(timeZone, format)
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(format.format(atMs)) ?? []
  return (sign === '-' ? -1_000 : 1_000) * (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds))
}

/**
 * The instant at which the clocks jump over a local time, or undefined if that time exists.
 * @param localMs The local time, written as if it were UTC.
 */
export function gapEndMs(timezone: string, localMs: number): number | undefined {
  const [before, after] = [offsetMs(timezone, localMs - dayMs), offsetMs(timezone, localMs + dayMs)]
  let [lowMs, highMs] = [localMs - after, localMs - before]
  if (after <= before || offsetMs(timezone, lowMs) !== before || offsetMs(timezone, highMs) !== after) return undefined
  while (highMs - lowMs > 1) {
    const middleMs = Math.floor((lowMs + highMs) / 2)
    if (offsetMs(timezone, middleMs) === before) lowMs = middleMs
    else highMs = middleMs
  }
  return highMs
}
