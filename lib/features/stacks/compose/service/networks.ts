/** Reads `networks:` of a stack file: external networks, and networks that the stack defines. */

import { checkRoutedEngine } from '../../../../model/routed/network.js'
import type { StackNetwork } from '../../../../model/stacks/loaded-stack.js'
import { checkEngineNetwork, defaultNetwork } from '../../../../model/traffic/network.js'
import { definitionsOf, identityKeys, identityOf } from '../definitions.js'
import { namespaceLabel } from '../deploy-plan.js'
import { type Diagnostics, emptyDiagnostics, recordError, reportNoEffect } from '../diagnostics.js'
import { readFlag, readText, reportUnexpected, type YamlField } from '../fields.js'
import { knownAddressKeys, knownIpamKeys, knownNetworkKeys, knownNetworkUseKeys } from '../keys.js'
import {
  asField,
  type FieldReader,
  fieldAt,
  listOf,
  mapOf,
  omitUndefined,
  readLabels,
  readScalar,
  recordOf,
  unlessEmpty,
} from '../readers.js'
import { isNothing } from '../source/source.js'
import type { SourceNode } from '../source/source-tree.js'
import { validateWithModel } from './check-spec.js'

/** By their names in the file. */
export type StackNetworks = ReadonlyMap<string, FileNetwork>

interface FileNetwork {
  /** The name in the cluster. */
  readonly name: string
  /** The network that the deploy creates. Undefined for an external network. */
  readonly brought: StackNetwork | undefined
  /** The value of `x-skein-routed`. On a routed network, containers on different nodes reach each other at their own addresses. */
  readonly routed: boolean | undefined
  readonly driver: string | undefined
  readonly isAttachable: boolean
}

/** A network that a service joins, by its name in the cluster. */
export interface NetworkUse {
  readonly name: string
  readonly aliases: readonly string[]
}

/**
 * @composeKeys networks
 * - `name`, `external`, `labels`, `internal`, `ipam`: These define the network. Joining the external network `host` means
 *   `network_mode: host`.
 * - `driver`, `driver_opts`, `attachable` (mapped): The network becomes a bridge on each node. Drivers other than `overlay` and
 *   `bridge` are reported, as are their options.
 * - `x-skein-routed`: On a [routed network](docs/guides/clustered-software.md), each container's address works on every node.
 *
 * @composeKeys networks.ipam
 * - `config`: This lists the network's subnets.
 *
 * @composeKeys networks.ipam.config
 * - `subnet`: The first IPv4 subnet is used. Any others are reported.
 */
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
export function readStackNetworks(root: SourceNode, stack: string, diagnostics: Diagnostics): StackNetworks {
  const networks = definitionsOf(root, 'networks', diagnostics).map((field) => {
    const declared = isNothing(field.source) ? {} : readDefinition(field, diagnostics)
    const { name, isExternal } = identityOf(declared, field.key.replaceAll('.', '-'), stack)
    const engine = unlessEmpty(
      omitUndefined({
        internal: declared.internal || undefined,
        subnet: declared.ipam?.config,
        driverOptions: declared.driver_opts,
      }),
    )
    const { 'x-skein-routed': routed, driver } = declared
    if (routed) {
      const key = fieldAt(field, 'x-skein-routed')
      if (name === defaultNetwork.name || name === 'host') recordError(key, `the network ${name} cannot be routed`, diagnostics)
      else validateWithModel(key, () => checkRoutedEngine(engine), diagnostics)
    }
    const brought = { name, labels: { ...declared.labels, [namespaceLabel]: stack }, ...omitUndefined({ engine, routed }) }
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
): FieldReader<readonly NetworkUse[]> {
  const readAliases: FieldReader<readonly string[]> = driver.runsContainer
    ? listOf(readScalar)
    : (field, diagnostics) => reportNoEffect(field, 'it applies to containers only', diagnostics)
  /**
   * @composeKeys services.networks
   * - `aliases`: These are further host names of the service in that network. They apply only to containers.
   */
  const readOptions = mapOf({ aliases: readAliases }, knownNetworkUseKeys)
  return (field, diagnostics) => {
    const useOf = (key: string | undefined, at: YamlField, aliases: readonly string[] = []): NetworkUse | undefined => {
      if (key === undefined) return undefined
      const name = key === 'default' ? defaultNetworkOf(networks, stack, driver) : networks.get(key)?.name
      if (name !== undefined) return { name, aliases }
      const reason = `no network ${key} at the top level; add \`networks: {${key}: {}}\`, or \`{external: true}\` if the cluster has it`
      return recordError(at, reason, diagnostics)
    }
    if (field.source.kind === 'list') return listOf((item) => useOf(readText(item, diagnostics), item))(field, diagnostics)
    if (field.source.kind !== 'map') return reportUnexpected(field, 'a list or a map of networks', diagnostics)
    return Object.entries(recordOf(asField)(field, diagnostics) ?? {}).flatMap(
      ([key, child]) => useOf(key, child, isNothing(child.source) ? [] : readOptions(child, diagnostics).aliases) ?? [],
    )
  }
}

function readDriver(field: YamlField, diagnostics: Diagnostics): string {
  const driver = readScalar(field, diagnostics) ?? 'overlay'
  if (driver !== 'overlay' && driver !== 'bridge')
    reportNoEffect(field, `each node provides the network as a bridge, not with ${driver}`, diagnostics)
  return driver
}

/** Options of other drivers, such as `encrypted` and `parent`, mean nothing to a bridge. */
function readDriverOptions(field: YamlField, diagnostics: Diagnostics): Readonly<Record<string, string>> | undefined {
  const read: FieldReader<string> = (option) =>
    option.path.includes('.com.docker.network.')
      ? readScalar(option, diagnostics)
      : reportNoEffect(option, 'a bridge has no such option', diagnostics)
  return unlessEmpty(recordOf(read)(field, diagnostics))
}

function readSubnet(field: YamlField, diagnostics: Diagnostics): string | undefined {
  let first: string | undefined
  for (const item of listOf(asField)(field, diagnostics) ?? []) {
    const { subnet } = mapOf({ subnet: readScalar }, knownAddressKeys)(item, diagnostics)
    if (subnet === undefined) continue
    if (first === undefined && validateWithModel(item, () => checkEngineNetwork({ subnet }), emptyDiagnostics())) first = subnet
    else reportNoEffect(item, 'a network has one IPv4 subnet, from /8 to /28', diagnostics)
  }
  return first
}
