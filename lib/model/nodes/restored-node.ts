/**
 * A cluster that is restored from a backup keeps the labels and availability of the old nodes in placeholder records, until nodes
 * join under those names. A placeholder looks like an ephemeral worker (one without a data directory) that is down, so every
 * release lets a new node of the same name replace it.
 */

import type { ServiceSpec } from '../spec/service.js'
import type { Availability, Node } from './node.js'

/** Only placeholders lack a certificate. A real worker gets one in the command that creates its record. */
export function isRestoredNode({ isEphemeral, role, certificate }: Pick<Node, 'isEphemeral' | 'role' | 'certificate'>): boolean {
  return isEphemeral === true && role === 'worker' && certificate === undefined
}

interface NodeSettings {
  readonly availability: Availability
  readonly labels: Readonly<Record<string, string>>
}

/** Merges a joining node's settings with those of the old cluster's node. The node's labels win, and so does its availability unless `active`. */
export function withRestored({ availability, labels }: NodeSettings, known: NodeSettings | undefined): NodeSettings {
  if (known === undefined) return { availability, labels }
  return { availability: availability === 'active' ? known.availability : availability, labels: { ...known.labels, ...labels } }
}

interface Placed extends Pick<ServiceSpec, 'placement'> {
  readonly task: Pick<ServiceSpec['task'], 'localImage'>
}

/**
 * Below feature level 5, a deploy constrained a service with a built image to the id of the build node. Node ids do not survive a
 * restore, so the constraint is rewritten to use the node's name.
 */
export function withBuilderByName<Spec extends Placed>(spec: Spec): Spec {
  // `ids` maps node names to image ids. If it has a single entry, that node built the image.
  const [builder, ...others] = Object.keys(spec.task.localImage?.ids ?? {})
  if (builder === undefined || others.length > 0 || spec.placement?.constraints === undefined) return spec
  const constraints = spec.placement.constraints.map((each) =>
    each.startsWith('node.id == ') ? `node.name == ${builder}` : each,
  )
  return { ...spec, placement: { ...spec.placement, constraints } }
}
