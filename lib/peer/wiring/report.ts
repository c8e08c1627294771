/**
 * Builds and fetches a peer's part of a bug report: process details, Raft metrics and recent log lines. A manager collects it
 * from each node with the `agent.report` RPC.
 */

import { processInfo } from '../../features/problems/report/process-info.js'
import { noLinkTo } from '../../overlay/transport/index.js'
import { type PeerReport, peerReportSchema } from '../../protocol/contract/insight/bug-report.js'
import { readParameters } from '../rpc/read-parameters.js'
import type { PeerState } from './peer-state.js'

/** A dial and a call together fit into the default deadline of a call. */
const deadlineMs = 4_000

export function ownReport(peer: PeerState): PeerReport {
  const metrics = Object.entries(peer.manager?.raft.metrics() ?? {}).filter(([, value]) => Number.isFinite(value))
  return { name: peer.known().name, process: processInfo(), raft: Object.fromEntries(metrics), log: peer.recentLog.entries() }
}

/** A worker is linked to only some of the managers, so any other opens a temporary link to it. */
export async function fetchPeerReport(peer: PeerState, node: string, address: string): Promise<PeerReport> {
  if (node === peer.id) return ownReport(peer)
  const open = peer.thePool().link(node)
  if (open === undefined && address === '') throw noLinkTo(node)
  const link = open ?? (await peer.thePool().dial(address, { purpose: 'bulk', deadlineMs }))
  try {
    if (link.identity.node !== node) throw noLinkTo(node)
    return readParameters(peerReportSchema, await link.call('agent.report', {}, { deadlineMs }))
  } finally {
    if (link !== open) link.close('not in use')
  }
}
