/** FROZEN: the text of nodes' reasons. Each code has exactly one text, so a node's record stores only that. */
import type { NodeReason, NodeReasonCode } from '../reasons/node.js'

export const legacyNodeText: Readonly<Record<NodeReasonCode, string>> = {
  ready: 'ready',
  'not-registered': 'has not reported yet',
  restored: 'known from a backup: has not joined this cluster yet',
  'description-too-large': 'no room for what it says of itself: remove nodes, or labels of nodes',
  'new-leader': 'the new leader has not heard of it yet',
  'no-leader': 'does not answer, and no leader can record that',
  'no-heartbeat': 'no heartbeat',
  'no-session': 'alive, but without a session',
  'process-unresponsive': 'its machine answers, its process does not',
  'possible-partition': 'silent together with many others: nothing is moved until it is clear who is cut off',
  unreachable: 'given up by other members',
  died: 'its process died',
  'died-earlier': 'its process died at least 3 s earlier',
  stopped: 'stopped',
  'stopped-keeping-tasks': 'stopped; its containers keep running',
  left: 'left the cluster',
}

const byText = new Map(Object.entries(legacyNodeText).map(([code, text]) => [text, Object.freeze({ code }) as NodeReason]))

/** For a ready node, a manager shows its drivers' problems in place of the recorded text. */
export function parseNodeText(text: string, state?: string): NodeReason {
  return byText.get(text) ?? { code: state === 'ready' && text !== '' ? 'driver-problem' : 'unknown', detail: text }
}
