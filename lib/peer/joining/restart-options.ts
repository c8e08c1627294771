/** Handles join-time options (name, labels, availability) that are given to a restarting node. */

import { isSkeinError, messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { ResolvedPeerOptions } from '../options.js'

type RestartOptions = Pick<ResolvedPeerOptions, 'name' | 'isNamed' | 'labels' | 'availability' | 'isAvailabilityExplicit'>

/** The wanted labels that are missing or different in the record. Extra labels in the record stay: an operator set them. */
export function missingLabels(wanted: Node['labels'], { labels }: Pick<Node, 'labels'>): Node['labels'] {
  return Object.fromEntries(Object.entries(wanted).filter(([key, value]) => labels[key] !== value))
}

/** Describes the options that have no effect, and what to use instead. */
export function describeIgnoredOptions(options: RestartOptions, node: Pick<Node, 'name' | 'availability'>): readonly string[] {
  return [
    ...(options.isNamed && options.name !== node.name ? [`name: it stays ${node.name}`] : []),
    ...(options.isAvailabilityExplicit && options.availability !== node.availability
      ? [`availability: it is ${node.availability}; use \`skein node drain\`, \`pause\` or \`activate\``]
      : []),
  ]
}

/** Applies the given labels and warns about ignored options. Never rejects. */
export async function applyRestartOptions(
  id: string,
  options: RestartOptions,
  nodes: Cluster['nodes'],
  logger: Logger,
): Promise<void> {
  if (!options.isNamed && !options.isAvailabilityExplicit && Object.keys(options.labels).length === 0) return
  const ignored: string[] = []
  try {
    const node = await nodes.get(id)
    ignored.push(...describeIgnoredOptions(options, node))
    const labels = missingLabels(options.labels, node)
    if (Object.keys(labels).length > 0) await nodes.label(id, labels, { force: true })
  } catch (error) {
    // Labels decide where tasks and their secrets go, so a worker's key, which may be stolen, cannot set them.
    const isWorker = isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')
    ignored.push(`labels: ${isWorker ? 'a worker does not set its own; use `skein node label`' : messageOf(error)}`)
  }
  if (ignored.length > 0)
    logger.warn({ ignored }, `this node joined before, and keeps its stored settings; ${ignored.join('; ')}`)
}
