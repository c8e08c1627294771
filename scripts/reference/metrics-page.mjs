// The tables of metrics.md, written from doc comments: those of `RaftRunnerMetrics`, and those of each property `skein_…` in lib/.
// `@labels a b` names a metric's labels. On a spread, it covers all metrics inside that have no such tag of their own.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { raftMetricsOf } from '../../dist/lib/peer/status/raft-metrics.js'
import { readReferencePage, withGeneratedParts } from './generated-parts.mjs'
import { prose, table } from './markdown.mjs'
import { membersOf, nameOf } from './members.mjs'
import { commentOf, nodesIn, root } from './program.mjs'

const ofMembership = /^skein_(members$|(swim|datagrams|session|gossip)_)/
const ofEndpoint = /^skein_(ready|serving)$/
/** The proxy names most of its counters where it increments them, so proxy.md lists its metrics by hand. */
const ofProxy = /^skein_(ingress_|service_requests_total$|service_request_seconds)/

export function metricsPage(items, complain) {
  const lib = join(root, 'lib')
  const sources = readdirSync(lib, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => readFileSync(join(lib, file), 'utf8'))
  const metrics = declaredMetrics(sources, complain)
  const tables = {
    raft: raftTable(items.find(({ name }) => name === 'RaftRunnerMetrics')),
    membership: metricTable(metrics.filter(({ name }) => ofMembership.test(name))),
    endpoint: metricTable(metrics.filter(({ name }) => ofEndpoint.test(name))),
    leader: metricTable(metrics.filter(({ name }) => !ofMembership.test(name) && !ofEndpoint.test(name))),
  }
  const missing = new Set(Object.keys(tables))
  const page = withGeneratedParts(readReferencePage('metrics.md'), ([group]) => missing.delete(group) && tables[group])
  for (const group of missing) complain(`metrics.md lacks the generated part "${group} metrics"`)
  return page
}

/** The metrics that some source texts name, as `{ name, labels, meaning }` in alphabetical order. */
export function declaredMetrics(sources, complain) {
  const properties = sources
    .filter((text) => text.includes('skein_'))
    .flatMap((text) => nodesIn(ts.createSourceFile('metrics.ts', text, ts.ScriptTarget.Latest, true)))
    .filter((node) => ts.isPropertyAssignment(node) || ts.isPropertySignature(node))
    .filter((node) => nameOf(node).startsWith('skein_') && !ofProxy.test(nameOf(node)))
  return [...new Set(properties.map(nameOf))].sort().flatMap((name) => {
    const described = properties.find((node) => nameOf(node) === name && commentOf(node).text !== '')
    if (described !== undefined) return { name, labels: labelsOf(described), meaning: commentOf(described).text }
    complain(`the metric ${name} has no doc comment`)
    return []
  })
}

function labelsOf(node) {
  if (node === undefined) return []
  const tag = commentOf(node).tags.find(({ name }) => name === 'labels')
  return tag === undefined ? labelsOf(node.parent) : tag.text.split(/\s+/)
}

function metricTable(metrics) {
  const rows = metrics.map(({ name, labels, meaning }) => [
    `\`${name}${labels.length > 0 ? `{${labels}}` : ''}\``,
    typeOf(name),
    prose(meaning, 'metrics.md'),
  ])
  return table(['Metric', 'Type', 'Meaning'], rows)
}

function raftTable({ declarations }) {
  const rows = membersOf(declarations).map((member) => {
    const type = { Summary: 'summary', ByPeer: 'table' }[member.type.getText()]
    const [name] = Object.keys(raftMetricsOf({ [nameOf(member)]: type === undefined ? 0 : {} }))
    return [`\`${nameOf(member)}\``, `\`${name}\``, type ?? typeOf(name), prose(commentOf(member).text, 'metrics.md')]
  })
  return table(['`skein/raft`', '`peer.metrics()`', 'Type', 'Meaning'], rows)
}

/** The endpoint `/metrics` decides by the same rule. */
function typeOf(name) {
  return name.endsWith('_total') ? 'counter' : 'gauge'
}
