/** Writes metrics in Prometheus's text format, version 0.0.4. */

type Table = Readonly<Record<string, number>>
export type MetricValues = Readonly<Record<string, number | Table>>

/** The label for the keys of a table, by the start of the metric's name. */
const labels = [
  ['skein_raft_peer_', 'raft_id'],
  ['skein_datagrams_dropped', 'reason'],
  ['skein_service_', 'service'],
  ['skein_route_', 'host'],
  ['skein_nodes', 'state'],
  ['skein_tasks', 'state'],
] as const

export function prometheusText(metrics: MetricValues): string {
  return Object.entries(metrics)
    .flatMap(([name, value]) => linesOf(name, value))
    .map((line) => `${line}\n`)
    .join('')
}

function linesOf(name: string, value: number | Table): string[] {
  const type = name.endsWith('_total') ? 'counter' : 'gauge'
  if (typeof value === 'number') return [...heading(name, type), sample(name, value)]
  const label = labels.find(([start]) => name.startsWith(start))?.[1]
  const { count, sum, max } = value
  if (label === undefined && count !== undefined && sum !== undefined && max !== undefined)
    return [
      ...heading(name, 'summary'),
      sample(`${name}_sum`, sum),
      sample(`${name}_count`, count),
      ...linesOf(`${name}_max`, max),
    ]
  const samples = Object.entries(value).map(([key, each]) => sample(`${name}{${labelsOf(label, key)}}`, each))
  return samples.length === 0 ? [] : [...heading(name, type), ...samples]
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
