/** Reads `networks:` of a stack file: external networks, and networks that the stack defines. */
import { definitionsOf } from './definitions.js'
import { namespaceLabel } from './deploy-plan.js'
import { type Field, readMap, readPairs, readTexts, unlessNothing, wrong } from './fields.js'
import { knownNetworkKeys, knownNetworkUseKeys } from './keys.js'
import { type Findings, pathTo } from './notes.js'
import { readDefinition } from './payloads.js'
import { isNothing, type Source } from './source.js'

/** A network that the stack defines. A deploy creates it if it does not exist. */
export interface StackNetwork {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
}

/** Maps a name in the file to the name in the cluster. `brought` is undefined for an external network. */
export type StackNetworks = ReadonlyMap<string, { readonly name: string; readonly brought: StackNetwork | undefined }>

/** Every cluster has this network, so a service may use it without a definition. */
const always = 'default'

/** Reads the top-level `networks` key. Services earlier in the file may refer to it. */
export function readStackNetworks(root: Source, stack: string, findings: Findings): StackNetworks {
  const networks = new Map([[always, { name: always, brought: undefined as StackNetwork | undefined }]])
  for (const field of definitionsOf(root, 'networks', findings)) {
    networks.set(field.key, readNetwork(field, stack, findings))
  }
  return networks
}

function readNetwork(
  field: Field & { readonly key: string },
  stack: string,
  findings: Findings,
): { readonly name: string; readonly brought: StackNetwork | undefined } {
  let labels: Readonly<Record<string, string>> = {}
  const readers = {
    labels: unlessNothing((child) => {
      labels = readPairs(child, () => '', findings) ?? {}
    }),
  }
  const { name: given, isExternal } = isNothing(field.source) // the specification allows an empty definition
    ? { name: undefined, isExternal: false }
    : readDefinition(field, readers, findings, knownNetworkKeys)
  if (isExternal) return { name: given ?? field.key, brought: undefined }
  const name = given ?? `${stack}_${field.key}`
  return { name, brought: { name, labels: { ...labels, [namespaceLabel]: stack } } }
}

/** `networks:` of a service: names from the top level, as a list or as the keys of a map. */
export function readNetworkUses(field: Field, networks: StackNetworks, findings: Findings): readonly string[] {
  return namesOf(field, findings).flatMap(({ name, path, line }) => {
    const network = networks.get(name)
    if (network !== undefined) return [network.name]
    const why = `no network ${name} at the top level; add \`networks: {${name}: {}}\`, or \`{external: true}\` if the cluster has it`
    findings.problems.push({ path, line, why })
    return []
  })
}

interface Use {
  readonly name: string
  readonly path: string
  readonly line: number
}

function namesOf(field: Field, findings: Findings): readonly Use[] {
  const { source, path } = field
  if (source.kind === 'list') {
    const names = readTexts(field, findings) ?? []
    return names.map((name, index) => ({ name, path: pathTo(path, index), line: source.items[index]?.line ?? field.line }))
  }
  if (source.kind !== 'map') {
    wrong(field, 'a list or a map of networks', findings)
    return []
  }
  return source.entries.map(({ key, line, value }) => {
    const child = { path: pathTo(path, key), line, source: value }
    if (!isNothing(value)) readMap(child, {}, knownNetworkUseKeys, findings)
    return { name: key, path: child.path, line }
  })
}
