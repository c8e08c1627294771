/** Writes metrics in Prometheus's text format, version 0.0.4. */

type Table = Readonly<Record<string, number>>
export type MetricLabels = Readonly<Record<string, string>>

export interface PrometheusSample {
  readonly labels: MetricLabels
  readonly value: number
}

export type MetricValues = Readonly<Record<string, number | Table | readonly PrometheusSample[]>>

/** A table is a metric with one value for each key. This gives the label name for its keys, by the prefix of the metric's name. */
const labels = [
  ['skein_raft_peer_', 'raft_id'],
  ['skein_datagrams_dropped', 'reason'],
  ['skein_service_', 'service'],
  ['skein_route_', 'host'],
  ['skein_nodes', 'state'],
  ['skein_tasks', 'state'],
] as const

/** The second label of tables whose keys hold two label values, separated by a space. */
const secondLabels: Readonly<Record<string, string>> = {
  skein_service_requests_total: 'status',
  skein_service_request_seconds_bucket: 'le',
}
/** The tables `_bucket`, `_sum` and `_count` follow each other, and share one heading. */
const histogram = /^(skein_service_request_seconds)_(bucket|sum|count)$/

export function prometheusText(metrics: MetricValues): string {
  return Object.entries(metrics)
    .flatMap(([name, value]) => linesOf(name, value))
    .map((line) => `${line}\n`)
    .join('')
}

function linesOf(name: string, value: MetricValues[string]): string[] {
  const type = name.endsWith('_total') ? 'counter' : 'gauge'
  if (typeof value === 'number') return [...heading(name, type), sample(name, value)]
  if (isSamples(value)) return value.length === 0 ? [] : [...heading(name, type), ...value.map((each) => labelled(name, each))]
  const label = labels.find(([start]) => name.startsWith(start))?.[1]
  const { count, sum, max } = value
  if (label === undefined && count !== undefined && sum !== undefined && max !== undefined)
    return [
      ...heading(name, 'summary'),
      sample(`${name}_sum`, sum),
      sample(`${name}_count`, count),
      ...linesOf(`${name}_max`, max),
    ]
  const second = secondLabels[name]
  const samples = Object.entries(value).map(([key, each]) => {
    const at = key.lastIndexOf(' ')
    const all =
      second === undefined ? labelsOf(label, key) : `${labelsOf(label, key.slice(0, at))},${labelsOf(second, key.slice(at + 1))}`
    return sample(`${name}{${all}}`, each)
  })
  const [, family, part] = histogram.exec(name) ?? []
  if (family !== undefined) return [...(part === 'bucket' ? heading(family, 'histogram') : []), ...samples]
  return samples.length === 0 ? [] : [...heading(name, type), ...samples]
}

function isSamples(value: Table | readonly PrometheusSample[]): value is readonly PrometheusSample[] {
  return Array.isArray(value)
}

function labelled(name: string, { labels, value }: PrometheusSample): string {
  return sample(
    `${name}{${Object.entries(labels)
      .map(([label, text]) => `${label}="${escaped(text)}"`)
      .join(',')}}`,
    value,
  )
}

/** A service outside `default` has the key `NAMESPACE/NAME`. */
function labelsOf(label: string | undefined, key: string): string {
  const [namespace, service] = key.split('/') as [string, string?]
  if (label === 'service' && service !== undefined) return `namespace="${escaped(namespace)}",service="${escaped(service)}"`
  return `${label ?? 'key'}="${escaped(key)}"`
}

function heading(name: string, type: string): string[] {
  const words = name.replace(/^skein_|_total$/g, '').replaceAll('_', ' ')
  return [`# HELP ${name} ${words} (see skein's docs/reference/metrics.md)`, `# TYPE ${name} ${type}`]
}

function sample(series: string, value: number): string {
  return `${series} ${String(value).replace('Infinity', 'Inf')}`
}

function escaped(text: string): string {
  return text.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')
}
