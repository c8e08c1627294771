/** Why a node is in its state. Code decides by the reason, so the sentences in this file can be reworded freely. Pure. */

/** The reasons of nodes that have no further fields. */
export type NodeReasonCode =
  | 'ready'
  | 'not-registered'
  | 'restored'
  | 'description-too-large'
  | 'new-leader'
  | 'no-leader'
  | 'no-heartbeat'
  | 'no-session'
  | 'process-unresponsive'
  | 'possible-partition'
  | 'unreachable'
  | 'died'
  | 'died-earlier'
  | 'stopped'
  | 'stopped-keeping-tasks'
  | 'left'

/** Why a node is in its state. Test `code`. Later releases may add codes, which this release reports as `unknown`. */
export type NodeReason =
  | { readonly code: NodeReasonCode; readonly detail?: undefined }
  | { readonly code: 'driver-problem' | 'disk-error' | 'unknown'; readonly detail: string }

const sentences: Readonly<Record<NodeReasonCode, string>> = {
  ready: 'ready',
  'not-registered': 'has not reported yet',
  restored: 'known from a backup: has not joined this cluster yet',
  'description-too-large': 'the cluster has no space to store its description: remove nodes or node labels',
  'new-leader': 'the new leader has not heard of it yet',
  'no-leader': 'unresponsive, and there is no leader to record that',
  'no-heartbeat': 'no heartbeat',
  'no-session': 'alive, but without a session',
  'process-unresponsive': 'its host is reachable, but its process is unresponsive',
  'possible-partition': 'unresponsive along with many other nodes: no tasks are moved while a network partition is possible',
  unreachable: 'unreachable from other members',
  died: 'its process died',
  'died-earlier': 'its process died at least 3 s earlier',
  stopped: 'stopped',
  'stopped-keeping-tasks': 'stopped; its containers keep running',
  left: 'left the cluster',
}

export function describeNodeReason(reason: NodeReason): string {
  return reason.detail ?? sentences[reason.code]
}

/** A code that this release does not know becomes `unknown`, with the text that came with it. */
export function readNodeReason({ code }: { readonly code: string }, text: string): NodeReason {
  if (Object.hasOwn(sentences, code)) return { code: code as NodeReasonCode }
  return { code: code === 'driver-problem' || code === 'disk-error' ? code : 'unknown', detail: text }
}
