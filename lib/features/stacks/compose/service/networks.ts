/** Reads `networks:` of a stack file: external networks, and networks that the stack defines. */

import { checkRoutedEngine } from '../../../../model/routed/network.js'
import type { StackNetwork } from '../../../../model/stacks/loaded-stack.js'
import { checkEngineNetwork, defaultNetwork } from '../../../../model/traffic/network.js'
import { definitionsOf, identityKeys, identityOf } from '../definitions.js'
import { namespaceLabel } from '../deploy-plan.js'
import { type Findings, noFindings, recordError, report } from '../diagnostics.js'
import { type Field, readFlag, readText, wrong } from '../fields.js'
import { knownAddressKeys, knownIpamKeys, knownNetworkKeys, knownNetworkUseKeys } from '../keys.js'
import {
  asField,
  defined,
  fieldAt,
  listOf,
  mapOf,
  type Reader,
  readLabels,
  readScalar,
  recordOf,
  unlessEmpty,
} from '../readers.js'
import { isNothing } from '../source/source.js'
import type { Source } from '../source/source-tree.js'
import { askModel } from './check-spec.js'

/** By their names in the file. */
export type StackNetworks = ReadonlyMap<string, FileNetwork>

interface FileNetwork {
  /** The name in the cluster. */
  readonly name: string
  /** Undefined for an external network. */
  readonly brought: StackNetwork | undefined
  readonly routed: boolean | undefined
  readonly driver: string | undefined
  readonly isAttachable: boolean
}

/** A network that a service joins, by its name in the cluster. */
export interface NetworkUse {
  readonly name: string
  readonly aliases: readonly string[]
}

const readDefinition = mapOf(
  {
    ...identityKeys,
    labels: readLabels,
    driver: readDriver,
    driver_opts: readDriverOptions,
    internal: readFlag,
    attachable: readFlag, // needs no setting: other containers of a node can always attach
    ipam: mapOf({ config: readSubnet }, knownIpamKeys),
    'x-skein-routed': readFlag,
  },
  knownNetworkKeys,
)

/** Reads the top-level `networks` key. Services earlier in the file may refer to it. */
export function readStackNetworks(root: Source, stack: string, findings: Findings): StackNetworks {
  const networks = definitionsOf(root, 'networks', findings).map((field) => {
    const declared = isNothing(field.source) ? {} : readDefinition(field, findings)
    const { name, isExternal } = identityOf(declared, field.key.replaceAll('.', '-'), stack)
    const engine = unlessEmpty(
      defined({ internal: declared.internal || undefined, subnet: declared.ipam?.config, driverOptions: declared.driver_opts }),
    )
    const { 'x-skein-routed': routed, driver } = declared
    if (routed) {
      const key = fieldAt(field, 'x-skein-routed')
      if (name === defaultNetwork.name || name === 'host') recordError(key, `the network ${name} cannot be routed`, findings)
      else askModel(key, () => checkRoutedEngine(engine), findings)
    }
    const brought = { name, labels: { ...declared.labels, [namespaceLabel]: stack }, ...defined({ engine, routed }) }
    return [
      field.key,
      { name, brought: isExternal ? undefined : brought, routed, driver, isAttachable: declared.attachable === true },
    ] as const
  })
  return new Map(networks)
}

/** The network of containers that name none, unless the file defines `default`. */
export function stackDefaultNetwork(stack: string): StackNetwork {
  return { name: `${stack}_default`, labels: { [namespaceLabel]: stack } }
}

/** The network that `default` stands for. Containers get one per stack, so that two stacks can each have a `db`. */
export function defaultNetworkOf(networks: StackNetworks, stack: string, driver: { readonly runsContainer: boolean }): string {
  return (networks.get('default') ?? (driver.runsContainer ? stackDefaultNetwork(stack) : defaultNetwork)).name
}

/** Reads `networks:` of a service: names from the top level, as a list or as the keys of a map. */
export function networkUsesOf(
  networks: StackNetworks,
  stack: string,
  driver: { readonly runsContainer: boolean },
): Reader<readonly NetworkUse[]> {
  const readAliases: Reader<readonly string[]> = driver.runsContainer
    ? listOf(readScalar)
    : (field, findings) => report(field, 'it applies to containers only', findings)
  const readOptions = mapOf({ aliases: readAliases }, knownNetworkUseKeys)
  return (field, findings) => {
    const useOf = (key: string | undefined, at: Field, aliases: readonly string[] = []): NetworkUse | undefined => {
      if (key === undefined) return undefined
      const name = key === 'default' ? defaultNetworkOf(networks, stack, driver) : networks.get(key)?.name
      if (name !== undefined) return { name, aliases }
      const reason = `no network ${key} at the top level; add \`networks: {${key}: {}}\`, or \`{external: true}\` if the cluster has it`
      return recordError(at, reason, findings)
    }
    if (field.source.kind === 'list') return listOf((item) => useOf(readText(item, findings), item))(field, findings)
    if (field.source.kind !== 'map') return wrong(field, 'a list or a map of networks', findings)
    return Object.entries(recordOf(asField)(field, findings) ?? {}).flatMap(
      ([key, child]) => useOf(key, child, isNothing(child.source) ? [] : readOptions(child, findings).aliases) ?? [],
    )
  }
}

function readDriver(field: Field, findings: Findings): string {
  const driver = readScalar(field, findings) ?? 'overlay'
  if (driver !== 'overlay' && driver !== 'bridge')
    report(field, `each node provides the network as a bridge, not with ${driver}`, findings)
  return driver
}

/** Options of other drivers, such as `encrypted` and `parent`, mean nothing to a bridge. */
function readDriverOptions(field: Field, findings: Findings): Readonly<Record<string, string>> | undefined {
  const read: Reader<string> = (option) =>
    option.path.includes('.com.docker.network.')
      ? readScalar(option, findings)
      : report(option, 'a bridge has no such option', findings)
  return unlessEmpty(recordOf(read)(field, findings))
}

function readSubnet(field: Field, findings: Findings): string | undefined {
  let first: string | undefined
  for (const item of listOf(asField)(field, findings) ?? []) {
    const { subnet } = mapOf({ subnet: readScalar }, knownAddressKeys)(item, findings)
    if (subnet === undefined) continue
    if (first === undefined && askModel(item, () => checkEngineNetwork({ subnet }), noFindings())) first = subnet
    else report(item, 'a network has one IPv4 subnet, from /8 to /28', findings)
  }
  return first
}
