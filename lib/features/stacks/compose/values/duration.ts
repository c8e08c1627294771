const msPerUnit: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
}
const part = /(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|μs|ms|s|m|h)/g
const durationForm = /^(?:(?:\d+(?:\.\d*)?|\.\d+)(?:ns|us|µs|μs|ms|s|m|h))+$/

/**
 * Parses a Compose duration (`1m30s`, `500ms`, `.5s`, `0`) into milliseconds, or returns undefined if it is invalid. Fractions of a
 * millisecond are rounded up, so that a short delay does not become zero.
 */
export function parseDurationMs(text: string): number | undefined {
  if (text === '0') return 0
  if (text.length > 64 || !durationForm.test(text)) return undefined
  let ms = 0
  for (const [, amount, unit] of text.matchAll(part)) ms += Number(amount) * (msPerUnit[unit as string] as number)
  const roundedMs = Math.ceil(Math.round(ms * 1e6) / 1e6)
  return Number.isSafeInteger(roundedMs) ? roundedMs : undefined
}
