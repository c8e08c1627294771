/** Formats numbers, sizes and times for the dashboard. */

const digits = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 })
const smallDigits = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 })

export function formatAmount(value: number): string {
  return (value < 1 ? smallDigits : digits).format(value)
}

export function formatByteCount(count: number): string {
  return count >= 2 ** 30 ? `${Number((count / 2 ** 30).toFixed(1))} GiB` : `${Math.round(count / 2 ** 20)} MiB`
}

export function formatRate(perSecond: number): string {
  return `${formatAmount(perSecond)}/s`
}

/** As in `skein top`, 100% is one core for tasks. A host's CPU is a share of all its cores. */
export function formatCpu(cpus: number): string {
  return `${formatAmount(Math.round(cpus * 1_000) / 10)}%`
}

export function formatShare(share: number): string {
  return `${Math.round(share * 100)}%`
}

export function formatLatency(ms: number): string {
  return ms >= 1_000 ? `${formatAmount(ms / 1_000)} s` : `${formatAmount(ms)} ms`
}

export function formatTimeSpan(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1_000))
  if (seconds < 100) return `${seconds} s`
  if (seconds < 6_000) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} days`
}

export function formatPercent(part: number, total: number): string {
  return `${total > 0 ? Math.min(100, (100 * part) / total) : 0}%`
}

export const formatNumber = new Intl.NumberFormat('en').format
export const timeOfDay = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' }).format
export const formatDay = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' }).format
