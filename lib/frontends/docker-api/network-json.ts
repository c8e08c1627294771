/**
 * Translates networks between Docker's API and skein. Settings that skein has no field for are stored in the network's free-form
 * `note`, so that they can be returned as they were sent. Pure.
 */

import { parseSubnet } from '../../model/traffic/subnet.js'
import type { Network, NetworkSpec } from '../../protocol/contract/networks.js'
import { boolean, listOf, mapOf, type Read, string, struct } from './decode.js'
import { DockerError, unsupported } from './errors.js'
import { noteFor, sentIn } from './services/sent-note.js'

const pool = struct({ Subnet: string, IPRange: string, Gateway: string, AuxiliaryAddresses: mapOf(string) })
export const networkCreate = struct({
  Name: string,
  Driver: string,
  Internal: boolean,
  Attachable: boolean,
  Ingress: boolean,
  EnableIPv4: boolean,
  EnableIPv6: boolean,
  ConfigOnly: boolean,
  ConfigFrom: struct({ Network: string }),
  IPAM: struct({ Driver: string, Options: mapOf(string), Config: listOf(pool) }),
  Options: mapOf(string),
  Labels: mapOf(string),
})
type NetworkCreate = Read<typeof networkCreate>

/** Every swarm has these. `host` and `none` stand for `container.networkMode`, and `ingress` for the published ports. */
const predefined = {
  host: { Scope: 'local', Driver: 'host' },
  ingress: { Scope: 'swarm', Driver: 'overlay', Ingress: true },
  none: { Scope: 'local', Driver: 'null' },
}

export function isPredefined(name: string): boolean {
  return Object.hasOwn(predefined, name)
}

/**
 * Converts a create request to a network spec, with a warning that lists the ignored settings.
 * @throws {DockerError} for an unsupported setting on which the network's isolation or connectivity depends
 */
export function networkSpecOf(sent: NetworkCreate): { readonly spec: NetworkSpec; readonly warnings: readonly string[] } {
  const { Name: name = '', Driver = '', Labels: labels = {}, Options = {}, IPAM = {} } = sent
  if (isPredefined(name)) throw new DockerError(403, `${name} is a pre-defined network and cannot be created`)
  const ofEngines = "create it in each node's engine, and name it with `skein network create --existing`"
  if (!['', 'overlay', 'bridge'].includes(Driver)) throw unsupported(`the network driver ${Driver}`, ofEngines)
  if (sent.ConfigOnly || sent.ConfigFrom?.Network) throw unsupported('networks that only hold a configuration', ofEngines)
  if (sent.Ingress) throw unsupported('another ingress network', 'published ports need none; see `skein service ls`')
  const subnet = IPAM.Config?.map(({ Subnet = '' }) => Subnet).find(isUsable)
  const isOfBridge = ([option]: readonly [string, string]): boolean => /^com\.docker\.network\.(?!driver\.overlay\.)/.test(option)
  const driverOptions = Object.entries(Options).filter(isOfBridge)
  const ignored = [
    // Connections between nodes are always encrypted.
    ...Object.entries(Options).flatMap((option) =>
      isOfBridge(option) || option[0] === 'encrypted' ? [] : `Options.${option[0]}`,
    ),
    ...(IPAM.Config ?? []).flatMap(({ Subnet, ...rest }) => [
      ...(Subnet && Subnet !== subnet ? [`the subnet ${Subnet}`] : []),
      ...Object.entries(rest).flatMap(([field, value]) => (Object.keys(value).length > 0 ? `IPAM.Config.${field}` : [])),
    ]),
    ...(IPAM.Driver && IPAM.Driver !== 'default' ? ['IPAM.Driver'] : []),
    ...(sent.EnableIPv6 ? ['EnableIPv6'] : []),
    ...(sent.EnableIPv4 === false ? ['EnableIPv4'] : []),
  ]
  const engine = {
    ...(sent.Internal && { internal: true }),
    ...(subnet !== undefined && { subnet }),
    ...(driverOptions.length > 0 && { driverOptions: Object.fromEntries(driverOptions) }),
  }
  const retained = {
    ...(Driver === 'bridge' && { Driver }),
    ...(sent.Attachable && { Attachable: true }),
    ...(sent.EnableIPv6 && { EnableIPv6: true }),
    ...(Object.keys(Options).length > 0 && { Options }),
    ...((IPAM.Config?.length || ignored.includes('IPAM.Driver') || Object.keys(IPAM.Options ?? {}).length > 0) && { IPAM }),
  }
  return {
    spec: { name, labels, ...noteFor(retained), ...(Object.keys(engine).length > 0 && { engine }) },
    warnings:
      ignored.length === 0 ? [] : [`skein ignores ${ignored.join(', ')}: each node provides a bridge with one IPv4 subnet`],
  }
}

function isUsable(subnet: string): boolean {
  const size = parseSubnet(subnet)?.size ?? 0
  return size >= 2 ** 4 && size <= 2 ** 24
}

/** Shows what was sent, also where skein ignores it. Otherwise Ansible would create the network anew at each run. */
export function dockerNetworkOf(network: Omit<Network, 'version' | 'updatedAt'>) {
  const { id, name, labels, createdAt, engine = {}, subnet = engine.subnet } = network
  const { Driver = 'overlay', Attachable = false, EnableIPv6 = false, Options, IPAM = {} } = sentIn(network, networkCreate)
  return {
    Name: name,
    Id: id,
    Created: createdAt.toISOString(),
    Scope: 'swarm',
    Driver,
    EnableIPv4: true,
    EnableIPv6,
    IPAM: {
      Driver: IPAM.Driver || 'default',
      Options: IPAM.Options ?? null,
      Config: IPAM.Config ?? (subnet === undefined ? [] : [{ Subnet: subnet }]),
    },
    Internal: engine.internal ?? false,
    Attachable,
    Ingress: false,
    ConfigFrom: { Network: '' },
    ConfigOnly: false,
    Options: Options ?? engine.driverOptions ?? {},
    Labels: Object.keys(labels).length === 0 ? null : labels,
  }
}

export type DockerNetwork = ReturnType<typeof dockerNetworkOf>

/** Their ids are their names. */
export function predefinedNetworks(createdAt: Date): readonly DockerNetwork[] {
  return Object.entries(predefined).map(([name, own]) => ({
    ...dockerNetworkOf({ id: name, name, labels: {}, createdAt }),
    ...own,
  }))
}
