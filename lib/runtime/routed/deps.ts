/**
 * Routed networks give containers addresses that work across nodes, over WireGuard. Each node reports on its host to the leader,
 * and gets a plan of peers and routes in return.
 */
import type { Clock } from '../../base/clock.js'
import type { Logger } from '../../base/logger.js'
import type { RoutedReport } from '../../model/routed/plan.js'
import type { EngineCalls } from '../drivers/engine-store.js'

export type HostNetworkSurvey = EngineCalls['surveyNetworks'][1]

/** What routed networks need from their peer. */
export interface RoutedDeps {
  readonly node: string
  /** The folder that keeps the last plan for the next start. Undefined if the peer has no directory. */
  readonly dir: string | undefined
  readonly clock: Clock
  readonly logger: Logger
  /** The UDP port for WireGuard, unless another program has it. */
  preferredPort(): number
  /** The node's lasting X25519 key, 32 bytes. */
  privateKey(): Promise<Uint8Array>
  /** Lists the address ranges that the host already uses, and the routed addresses of its containers. */
  survey(signal: AbortSignal): Promise<HostNetworkSurvey>
  report(report: RoutedReport, signal: AbortSignal): Promise<unknown>
}
