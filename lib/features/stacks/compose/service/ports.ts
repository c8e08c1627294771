/** Reads `ports:` of a service. */
import type { Port } from '../../../../model/traffic/port.js'
import { parsePorts } from '../../../../model/traffic/short-ports.js'
import { type Diagnostics, emptyDiagnostics, reportNoEffect, warnAt } from '../diagnostics.js'
import { readCount, reportUnexpected, type YamlField } from '../fields.js'
import { knownPortKeys } from '../keys.js'
import { choiceOf, listOf, mapOf, omitUndefined, readScalar } from '../readers.js'
import { valueBytes } from '../source/budget.js'
import { validateWithModel } from './check-spec.js'

/**
 * @composeKeys services.ports
 * - `name`, `target`, `published`, `protocol`, `mode`, `host_ip`: These define a [published port](docs/guides/ports.md). If
 *   `published` is a range, its first port is used.
 * - `x-skein-balance`: This sets how a task is chosen for a connection: `least-busy`, `round-robin` or `source`.
 * - `x-skein-proxy-protocol`: With `v1` or `v2`, each connection to the published TCP port begins with a PROXY header, which
 *   tells the task the client's address.
 */
const readKeys = mapOf(
  {
    // Compose takes any text here. In a spec, the name may become part of a variable's name.
    name: (field, diagnostics) => readScalar(field, diagnostics)?.replace(/[^-\w]+/g, '-'),
    target: readCount,
    published: readPublished,
    protocol: choiceOf('tcp', 'udp'),
    mode: choiceOf('ingress', 'host'),
    host_ip: readScalar,
    'x-skein-balance': choiceOf('least-busy', 'round-robin', 'source'),
    'x-skein-proxy-protocol': choiceOf('v1', 'v2'),
  },
  knownPortKeys,
)

/** Of two entries for the same port the later wins, because merging files concatenates their lists. */
export function readPorts(field: YamlField, diagnostics: Diagnostics): readonly Port[] {
  const ports = listOf(readPort, 'a list of ports')(field, diagnostics)?.flat() ?? []
  const keyOf = ({ name, address, published, target, protocol = 'tcp' }: Port) =>
    [address === '0.0.0.0' && published ? undefined : address, published, target ?? name, protocol].join()
  return [...new Map(ports.map((port) => [keyOf(port), port])).values()]
}

/** A process runs without `ports` that have a mistake, which is only reported. */
export function readProcessPorts(field: YamlField, diagnostics: Diagnostics): readonly Port[] | undefined {
  const { problems } = emptyDiagnostics()
  const ports = readPorts(field, { ...diagnostics, problems })
  return problems[0] === undefined ? ports : reportNoEffect(field, problems[0].why, diagnostics)
}

function readPort(field: YamlField, diagnostics: Diagnostics): readonly Port[] | undefined {
  const { source } = field
  if (source.kind === 'scalar') {
    const ports = validateWithModel(field, () => parsePorts(source.text, ''), diagnostics)
    // A range expands to many ports, so charge them against the limit on the files' expanded size. Each becomes a map of up to
    // four values.
    diagnostics.budget.spend(5 * valueBytes * (ports?.length ?? 0), field)
    return ports
  }
  const {
    host_ip: address,
    'x-skein-balance': balance,
    'x-skein-proxy-protocol': proxyProtocol,
    ...rest
  } = readKeys(field, diagnostics)
  return [{ ...rest, ...omitUndefined({ address, balance, proxyProtocol }) }]
}

function readPublished(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const text = readScalar(field, diagnostics)
  if (text === undefined) return undefined
  const [, first, last] = /^(\d{1,5})(-\d{1,5})?$/.exec(text) ?? []
  if (first === undefined) return reportUnexpected(field, 'a port number', diagnostics)
  if (last !== undefined) warnAt(field, `all replicas share port ${first}; the rest of the range is not used`, diagnostics)
  return Number(first)
}
