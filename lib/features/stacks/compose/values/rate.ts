/** The short form of a rate limit, in flags and stack files. */
import type { RateLimit } from '../../../../model/traffic/route-options.js'
import { parseDurationMs } from './duration.js'

export const expectedRate = 'a whole number of requests from 1, with an optional period, as 10, 10/s, 100/m or 500/15m'

const units: Readonly<Record<string, string>> = { sec: 's', second: 's', min: 'm', minute: 'm', hour: 'h' }

/** Also reads `100/minute`, `1000/day` and nginx's `10r/s`. Undefined if the text is invalid. */
export function parseRate(text: string): RateLimit | undefined {
  const [, count, period] = /^([1-9]\d{0,14})(?:r? ?\/ ?(.{1,64}))?$/.exec(text) ?? []
  if (count === undefined) return undefined
  if (period === undefined) return { requests: Number(count) }
  const periodMs = parseDurationMs(
    period
      .replace(/^(?=[a-z])/, '1')
      .replace(/(second|sec|minute|min|hour)s?$/, (_all, unit: string) => units[unit] as string)
      .replace(/^(\d+)d(?:ays?)?$/, (_all, days: string) => `${Number(days) * 24}h`),
  )
  return periodMs ? { requests: Number(count), periodMs } : undefined
}
