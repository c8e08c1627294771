/** The names and port numbers under which clients know a service. Pure. */

import type { CatalogService } from '../../model/traffic/catalog.js'
import type { Protocol } from '../../model/traffic/port.js'
import { type PortRef, portRefOf } from './port-ref.js'

/** It names no number, because the tasks of an earlier version may have another `PORT`. */
const envPortRef: PortRef = { protocol: 'tcp', isOnly: true }

/** `web` for the service `shop_web` of the stack `shop`. */
export function shortNameOf({ name, stack }: CatalogService): string {
  return stack === undefined ? name : name.slice(stack.length + 1)
}

/** The names that mean this service on any network, in lower case: `shop_web` and `web.shop`. */
export function fullNamesOf(service: CatalogService): readonly string[] {
  const names = service.stack === undefined ? [service.name] : [service.name, `${shortNameOf(service)}.${service.stack}`]
  return names.map((name) => name.toLowerCase())
}

/** The services of one network by host name, in lower case, also as Swarm's `NAME.NETWORK`. Several services may share an alias. */
export function namesOn(network: string, services: readonly CatalogService[]): ReadonlyMap<string, readonly CatalogService[]> {
  const byName = new Map<string, CatalogService[]>()
  const byHostname = new Map<string, CatalogService[]>()
  let domain = ''
  for (const service of services) {
    const joined = service.networks.find(({ id }) => id === network)
    if (joined === undefined) continue
    domain = joined.name.toLowerCase()
    const { aliases = {}, hostname } = service
    if (hostname !== undefined) byHostname.set(hostname, [...(byHostname.get(hostname) ?? []), service])
    const ownAliases = (Object.hasOwn(aliases, joined.name) && aliases[joined.name]) || []
    for (const name of new Set([...fullNamesOf(service), shortNameOf(service), ...ownAliases].map((each) => each.toLowerCase())))
      byName.set(name, [...(byName.get(name) ?? []), service])
  }
  // Service names and aliases override container hostnames. A background worker often copies the settings of a web service,
  // including its hostname, and must not get a share of its clients.
  const plain = [...byHostname, ...byName]
  return new Map([...plain.map(([name, named]) => [`${name}.${domain}`, named] as const), ...plain])
}

/**
 * The port that a client means by `web:NUMBER`. The number is the task's own port, declared or not. A port whose number the node
 * chooses goes by its published number, and the port in `PORT` also by 80.
 */
export function portByNumber({ ports, envPort }: CatalogService, protocol: Protocol, number: number): PortRef {
  if (envPort !== undefined && protocol === 'tcp' && (number === envPort || number === 80)) return envPortRef
  const declared = ports.filter((port) => port.protocol === protocol)
  if (declared.some(({ target }) => target === number)) return { protocol, target: number }
  const chosen = declared.filter(({ target }) => target === undefined)
  const port = chosen.find(({ published }) => published === number) ?? (number === 80 ? mainOf(chosen) : undefined)
  return port === undefined ? { protocol, target: number } : portRefOf(port, ports)
}

/** The TCP port of that name. Without a name: the unnamed port, or else the first. */
export function portByName({ ports, envPort }: CatalogService, name: string | undefined): PortRef | undefined {
  if (envPort !== undefined && name === undefined) return envPortRef
  const declared = ports.filter(({ protocol }) => protocol === 'tcp')
  const port = name === undefined ? mainOf(declared) : declared.find((each) => each.name === name)
  return port && portRefOf(port, ports)
}

function mainOf(ports: CatalogService['ports']): CatalogService['ports'][number] | undefined {
  return ports.find(({ name }) => name === undefined) ?? ports[0]
}
