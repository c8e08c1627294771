/**
 * Reads why a node is in its state, as a structured reason. Stored records have only text, which is parsed. A manager's response
 * may include the reason code.
 */
import { parseNodeText } from '../legacy-text/nodes.js'
import { describeNodeReason, type NodeReason, readNodeReason } from '../reasons/node.js'

type Explained = { readonly message: string } | { readonly state?: string; readonly why: string; readonly reason?: NodeReason }

export function nodeReason(node: Explained): NodeReason {
  if ('message' in node) return parseNodeText(node.message)
  return node.reason === undefined ? parseNodeText(node.why, node.state) : readNodeReason(node.reason, node.why)
}

export function hasNodeReason(node: Explained, ...codes: readonly NodeReason['code'][]): boolean {
  return codes.includes(nodeReason(node).code)
}

/** The reason as a sentence for people. */
export function nodeText(node: Explained): string {
  return describeNodeReason(nodeReason(node))
}
