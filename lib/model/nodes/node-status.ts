/**
 * Reads why a node is in its state, as a structured reason. A stored node record has only text (`message`), which is parsed. A
 * manager's API response has the text in `why`, and may include the structured `reason`.
 */
import { parseNodeText } from '../legacy-text/nodes.js'
import { describeNodeReason, type NodeReason, readNodeReason } from '../reasons/node.js'

type NodeWithReason =
  { readonly message: string } | { readonly state?: string; readonly why: string; readonly reason?: NodeReason }

export function nodeReason(node: NodeWithReason): NodeReason {
  if ('message' in node) return parseNodeText(node.message)
  return node.reason === undefined ? parseNodeText(node.why, node.state) : readNodeReason(node.reason, node.why)
}

export function hasNodeReason(node: NodeWithReason, ...codes: readonly NodeReason['code'][]): boolean {
  return codes.includes(nodeReason(node).code)
}

/** The reason as a sentence for people. */
export function nodeText(node: NodeWithReason): string {
  return describeNodeReason(nodeReason(node))
}
