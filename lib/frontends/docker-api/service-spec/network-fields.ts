/**
 * Translates a service's ports and networks between Docker's spec and skein's. `show` produces Docker's form, and `apply` writes
 * a client's value into a skein spec. Networks are identified by name here; `references` converts their ids. Pure.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import { isWildcard, type Port } from '../../../model/traffic/port.js'
import { parsePorts } from '../../../model/traffic/short-ports.js'
import { dropUndefined, type Lens, unlessEmpty, withValue } from './field.js'
import type { DockerPort, DockerTemplate } from './shape.js'

/**
 * Docker's ports have no address, and its clients print every ingress port as `*:PORT`. That would be wrong for a port bound to
 * one address, so it is shown in host mode.
 */
export function showPublishedPort(port: Port): DockerPort {
  return showPort(isWildcard(port.address) ? port : { ...port, mode: 'host' })
}

export function showPort({ name, protocol = 'tcp', target, published, mode = 'ingress' }: Port): DockerPort {
  return dropUndefined({
    Name: name,
    Protocol: protocol,
    TargetPort: target,
    PublishedPort: published || undefined,
    PublishMode: mode,
  })
}

function portsOf({ ports = [] }: ServiceSpec): readonly Port[] {
  return ports.flatMap((port) => (typeof port === 'object' ? port : parsePorts(port)))
}

/** A port with neither number only gives a process a free port of its node. Docker has no such port. */
function isVisible({ target, published }: Port): boolean {
  return target !== undefined || published !== undefined
}

/**
 * skein has `dnsrr` only on routed networks, where each container's address works on every node. `toSkein` has already set it in
 * that case, so this row only clears it, or warns that it is ignored.
 */
export const endpointMode: Lens<'vip' | 'dnsrr'> = {
  show: (spec) => spec.endpointMode,
  apply(spec, sent, { warn }) {
    if (sent !== 'dnsrr') return spec.endpointMode === 'dnsrr' ? withValue(spec, 'endpointMode', undefined) : spec
    if (spec.endpointMode !== 'dnsrr') warn("the service's name has one virtual address; tasks.NAME has one for each task")
    return spec
  },
}

export const ports: Lens<readonly DockerPort[]> = {
  isSet: true,
  show: (spec) => unlessEmpty(portsOf(spec).filter(isVisible).map(showPort)),
  apply(spec, sent = [], { warn }) {
    const old = portsOf(spec)
    const next = sent.flatMap(
      ({ Name, Protocol: protocol = 'tcp', TargetPort: target, PublishedPort, PublishMode: mode }): Port[] => {
        if (protocol === 'sctp') {
          warn(`skein carries only TCP and UDP, so port ${target}/sctp is not published`)
          return []
        }
        // Swarm takes any text as a name.
        const name = /^[A-Za-z0-9][-\w]{0,62}$/.test(Name ?? '') ? Name : undefined
        const published = PublishedPort ?? (target === undefined ? 0 : undefined)
        const alike = old.filter((each) => isVisible(each) && each.target === target && (each.protocol ?? 'tcp') === protocol)
        // A port on 127.0.0.1 must not open to everyone because its target has changed.
        const retargeted = old.find((each) => published && each.published === published && (each.protocol ?? 'tcp') === protocol)
        const {
          address = retargeted?.address,
          balance,
          proxyProtocol,
        } = alike.find((each) => each.published === published) ?? alike[0] ?? {}
        const unusual = { protocol: protocol === 'tcp' ? undefined : protocol, mode: mode === 'host' ? mode : undefined }
        return [dropUndefined({ name, target, published, ...unusual, address, balance, proxyProtocol })]
      },
    )
    return withValue(spec, 'ports', [...next, ...old.filter((port) => !isVisible(port))])
  },
}

/** Every engine has these networks. skein has a `networkMode` for the first two. */
export const predefinedNetworks = ['host', 'none', 'bridge']

export const networks: Lens<NonNullable<DockerTemplate['Networks']>> = {
  isSet: true,
  show({ task: { networks: names = [], container: { networkMode, aliases = {} } = {} } }) {
    if (networkMode !== undefined) return [{ Target: networkMode }]
    const aliasesOn = (name: string) => (Object.hasOwn(aliases, name) ? unlessEmpty(aliases[name]) : undefined)
    return unlessEmpty(names.map((name) => dropUndefined({ Target: name, Aliases: aliasesOn(name) })))
  },
  apply(spec, sent = [], { warn, reject }) {
    const networkMode = sent.find(({ Target }) => Target === 'host' || Target === 'none')?.Target
    if (networkMode !== undefined && sent.length > 1) reject(`a task on the network ${networkMode} can join no other network`)
    const joined = sent.filter(({ Target = '' }) => !predefinedNetworks.includes(Target))
    for (const { Target, DriverOpts } of sent) {
      if (Target === 'bridge') warn("tasks join skein's networks, and not the engine's network bridge")
      if (DriverOpts !== undefined) warn(`skein ignores the DriverOpts for ${Target}`)
    }
    // Aliases on the implicit network `default` are not shown, so they stay while the task names no network.
    const hidden = spec.task.networks === undefined && sent.length === 0 ? spec.task.container?.aliases : undefined
    const aliases = hidden ?? Object.fromEntries(joined.flatMap(({ Target, Aliases }) => (Aliases ? [[Target, Aliases]] : [])))
    const values = {
      networks: joined.map(({ Target }) => Target),
      'container.aliases': aliases,
      'container.networkMode': networkMode,
    }
    return Object.entries(values).reduce((next, [path, value]) => withValue(next, `task.${path}`, value), spec)
  },
}
