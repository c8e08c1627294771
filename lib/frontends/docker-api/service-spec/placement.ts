/**
 * Translates the placement settings of a Docker service spec that depend on the cluster's nodes: host name constraints and image
 * platforms. Pure.
 */

import type { Node as NodeRecord } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { withValue } from './field.js'
import type { DockerSpec } from './shape.js'

/** Docker's clients see a node's name as its host name, so a new constraint on such a host name means the node's name. */
export function withNodeNames(spec: ServiceSpec, was: ServiceSpec | undefined, nodes: readonly Node[]): ServiceSpec {
  const renamed = nodes.filter(({ name, description }) => name !== description?.hostname).map(({ name }) => name.toLowerCase())
  const constraints = spec.placement?.constraints?.map((text) => {
    const [, operator, value = ''] = /^\s*node\.hostname\s*([=!]=)(.*)$/is.exec(text) ?? []
    const isName = renamed.includes(value.trim().toLowerCase()) && !was?.placement?.constraints?.includes(text)
    return isName ? `node.name${operator}${value}` : text
  })
  return constraints === undefined ? spec : withValue(spec, 'placement.constraints', constraints)
}

/** The docker command lists the platforms of every image. That matters only if a node has another platform. */
export function platformWarnings(sent: DockerSpec, { placement }: ServiceSpec, nodes: readonly Node[]): readonly string[] {
  const platforms = sent.TaskTemplate?.Placement?.Platforms?.map(({ OS, Architecture }) => [
    ...(OS ? [`node.platform.os==${OS}`] : []),
    ...(Architecture ? [`node.platform.arch==${Architecture}`] : []),
  ])
  if (platforms === undefined) return []
  // Constraints read only fields that the public form of a node has too.
  const meets = (node: Node, texts: readonly string[] = []): boolean => meetsConstraints(node as unknown as NodeRecord, texts)
  const other = nodes.find(
    (node) => node.description && meets(node, placement?.constraints) && !platforms.some((each) => meets(node, each)),
  )
  if (other === undefined) return []
  return [
    `TaskTemplate.Placement.Platforms: ignored, and node ${other.name} has another platform; add a constraint on node.platform.arch`,
  ]
}
