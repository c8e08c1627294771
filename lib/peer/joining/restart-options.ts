/** Options that count when a node first joins, given to one that comes back. */
import type { Cluster, Node } from '../../api/types.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { ResolvedPeerOptions } from '../options.js'

type Given = Pick<ResolvedPeerOptions, 'name' | 'isNamed' | 'labels' | 'availability' | 'isAvailabilityGiven'>

/** Labels that the record lacks, or has with another value. Those that only the record has stay: an operator set them. */
export function missingLabels(wanted: Node['labels'], { labels }: Pick<Node, 'labels'>): Node['labels'] {
  return Object.fromEntries(Object.entries(wanted).filter(([key, value]) => labels[key] !== value))
}

/** What was asked for and does not happen, with the way to it. */
export function unheeded(given: Given, node: Pick<Node, 'name' | 'availability'>): readonly string[] {
  return [
    ...(given.isNamed && given.name !== node.name ? [`name: it stays ${node.name}`] : []),
    ...(given.isAvailabilityGiven && given.availability !== node.availability
      ? [`availability: it is ${node.availability}; use \`skein node drain\`, \`pause\` or \`activate\``]
      : []),
  ]
}

/** Sets the labels a node was started with, and warns of what stays as it was. Never rejects. */
export async function applyRestartOptions(id: string, given: Given, nodes: Cluster['nodes'], logger: Logger): Promise<void> {
  if (!given.isNamed && !given.isAvailabilityGiven && Object.keys(given.labels).length === 0) return
  const ignored: string[] = []
  try {
    const node = await nodes.get(id)
    ignored.push(...unheeded(given, node))
    const labels = missingLabels(given.labels, node)
    if (Object.keys(labels).length > 0) await nodes.label(id, labels)
  } catch (error) {
    // Tasks and their secrets are placed by labels: a worker's key, which may be stolen, does not set them.
    const isWorker = isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')
    ignored.push(`labels: ${isWorker ? 'a worker does not set its own; use `skein node label`' : messageOf(error)}`)
  }
  if (ignored.length > 0) logger.warn({ ignored }, `this node joined before, and keeps what it had; ${ignored.join('; ')}`)
}
