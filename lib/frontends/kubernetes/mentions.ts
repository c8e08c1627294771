/**
 * Finds addresses such as `app:3000` in a stack's variables, commands and files. The Kubernetes export infers from them which
 * ports each Service must list.
 */

import type { Protocol } from '../../model/traffic/port.js'
import type { ExportDraft, ExportedService } from './draft.js'

/** How the stack refers to one host. */
export interface HostMention {
  readonly ports: { readonly port: number; readonly protocol: Protocol }[]
  /** The ports that URLs without a port imply. */
  readonly implied: Set<number>
  /** A client has the host without a port, as in `DB_HOST=db`. */
  hasUnknownPort: boolean
}

/** A smaller number is more likely a tag, as in `redis:7`. */
const portMin = 25
/** DNS, NTP, SNMP, syslog, Jaeger, StatsD and GELF. An address seldom says that it is for UDP. */
const udpPorts = new Set([53, 123, 161, 162, 514, 6831, 6832, 8125, 9125, 12_201])
const schemePorts = new Map([
  ['http', 80],
  ['ws', 80],
  ['https', 443],
  ['wss', 443],
])
const address = /(?<![-\w.])(?:([a-z]\w{0,20}):\/\/(?:[^\s/@]{0,200}@)?)?([-\w.]{1,253})(?::(\d{1,5})(?![-\w.@]))?/g
const hostVariable = /HOST|ADDR|SERVER|ENDPOINT/i

/** Returns the mentions by lower-case host name. Every word is treated as a possible host. */
export function mentionsIn({ input }: ExportDraft, apps: readonly ExportedService[]): ReadonlyMap<string, HostMention> {
  const mentions = new Map<string, HostMention>()
  const files = [
    ...input.configs.values(),
    ...[...(input.paths?.values() ?? [])].flatMap((path) => path.files?.map(({ data }) => data) ?? []),
  ]
  const variables = apps.flatMap(({ spec }) => [
    ...Object.entries(spec.task.env ?? {}),
    ...Object.entries(spec.preDeploy?.env ?? {}),
  ])
  const texts = [
    ...variables.map(([, value]) => value),
    ...apps.flatMap(({ spec: { task, preDeploy } }) =>
      [task.command, task.container?.entrypoint, preDeploy?.command].flatMap((args) => args ?? []),
    ),
    ...files.map((data) => Buffer.from(data).toString('latin1')),
  ]
  for (const text of texts) {
    for (const [, scheme, host = '', digits] of text.toLowerCase().matchAll(address)) {
      const mention = mentions.get(host) ?? { ports: [], implied: new Set(), hasUnknownPort: false }
      mentions.set(host, mention)
      const port = Number(digits)
      if (port >= portMin && port <= 65_535) {
        if (scheme !== 'udp') mention.ports.push({ port, protocol: 'tcp' })
        if (scheme === 'udp' || udpPorts.has(port)) mention.ports.push({ port, protocol: 'udp' })
      } else if (scheme !== undefined) {
        const implied = schemePorts.get(scheme)
        if (implied === undefined) mention.hasUnknownPort = true
        else mention.implied.add(implied)
      }
    }
  }
  for (const [name, value] of variables) {
    const mention = mentions.get(value.toLowerCase())
    if (mention !== undefined && hostVariable.test(name)) mention.hasUnknownPort = true
  }
  return mentions
}
