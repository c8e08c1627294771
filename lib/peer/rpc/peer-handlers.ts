/**
 * Registers the handlers for the RPCs that a peer receives: the control API, joining and certificates (`join.*`), managers'
 * requests to this node (`agent.*`), and calls between managers. Methods that need a manager throw ERR_SKEIN_NOT_LEADER on a
 * worker.
 */

import * as v from 'valibot'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { BlobStore } from '../../features/blobs/blob-store.js'
import type { FullManager } from '../../features/manager-list.js'
import { oldManagerRejection } from '../../model/level.js'
import { readProcessReport } from '../../model/nodes/voting.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import type { PeerReport } from '../../protocol/contract/insight/bug-report.js'
import type { LogRequest, NodeLine } from '../../protocol/contract/insight/logs.js'
import { type DialRequest, dialRequestSchema } from '../../protocol/contract/peers/dials.js'
import { readCredentialRequest, readJoinRequest, readKeyRequest } from '../../protocol/contract/peers/join.js'
import type { ProxyRequest } from '../../protocol/contract/peers/proxy.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import { readParams } from '../../protocol/contract/read-params.js'
import { mustRenew } from '../../protocol/security/index.js'
import type { Agent } from '../../runtime/agent/index.js'
import type { Ingress } from '../../runtime/ingress/index.js'
import { installSessionHandlers } from '../session/session-handlers.js'
import { blobStoreHandler } from './blob-store-calls.js'
import { installBulkHandlers, type PeerBulk } from './bulk.js'
import { type ControlHandlerDeps, installControlHandlers } from './control-handlers.js'
import { readParameters } from './read-parameters.js'
import { taskHandler } from './task-access.js'
import { handleUsageRequest, type OwnUsage } from './usage-calls.js'

export interface PeerHandlerDeps extends ControlHandlerDeps {
  /** The last known managers, to which a worker redirects callers. */
  managers(): readonly ManagerAddress[]
  pool(): LinkPool
  ingress(): Ingress
  readonly clock: Clock
  dial(request: DialRequest): Promise<unknown>
  engine(request: unknown, signal: AbortSignal): Promise<unknown>
  /** Handles `join.meet`, by which peers with a bootstrap token discover each other and agree on a new cluster. */
  meet(question: unknown): Promise<unknown>
  agent(): Agent | undefined
  readonly bulk: PeerBulk
  readonly usage: OwnUsage
  report(): PeerReport
  blobStore(): BlobStore
  localLogs(task: string, request: LogRequest, signal: AbortSignal): AsyncIterable<NodeLine>
}

const short = v.pipe(v.string(), v.maxLength(255))
const agentLogsSchema = v.object({ task: short, request: v.unknown() })
const snapshotSchema = v.object({ from: v.pipe(v.number(), v.safeInteger()), piece: v.instance(Uint8Array) })

/** Fills `handlers`; called once, before the first link. */
export function installHandlers(handlers: Map<string, RpcHandler>, deps: PeerHandlerDeps): void {
  const manager = (): FullManager => {
    const found = deps.manager()
    if (found !== undefined) return found
    const [address] = deps.managers().map((each) => each.address)
    throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this peer is a worker, or a manager that is still starting', {
      leader: undefined,
      ...(address !== undefined && { address }),
    })
  }
  installControlHandlers(handlers, deps)
  handlers.set('join.join', async (value, { binding, link }) => {
    const request = readJoinRequest(value)
    const rejection = request.role === 'manager' ? oldManagerRejection(manager().store.view().cluster, link.version) : undefined
    if (rejection !== undefined) throw rejection
    return await manager().joining().join(request, binding)
  })
  handlers.set('join.meet', async (value) => await deps.meet(value))
  handlers.set('join.managers', async () => managersToTry(deps).map(({ address }) => address))
  handlers.set(
    'join.renew',
    async (value, { identity, binding }) => await manager().joining().renew(identity, readKeyRequest(value), binding),
  )
  handlers.set('join.credential', async (value, { identity, binding }) =>
    manager().desk.credential(identity, readCredentialRequest(value), binding),
  )
  // Streams the cluster's root CAs and removed nodes. A node that must first renew its certificate is a 'stranger', and gets no
  // datagram keys.
  handlers.set('join.trust', (_value, { identity, signal }) =>
    manager().desk.trustUpdates(mustRenew(identity) ? 'stranger' : 'member', signal),
  )
  installSessionHandlers(handlers, { manager, pool: deps.pool, clock: deps.clock })
  handlers.set('agent.dial', (value) => deps.dial(readParameters(dialRequestSchema, value)))
  handlers.set('agent.engine', (value, { signal }) => deps.engine(value, signal))
  handlers.set('agent.proxy', (value) => deps.ingress().handleLeaderRequest(value as ProxyRequest))
  installBulkHandlers(handlers, deps.bulk)
  handlers.set('agent.report', async () => deps.report())
  handlers.set('agent.shelf', blobStoreHandler(deps.blobStore))
  handlers.set('agent.task', taskHandler(deps.agent))
  handlers.set('agent.usage', async (value) => handleUsageRequest(deps.usage, value))
  handlers.set('agent.logs', (value, { signal }) => {
    const { task, request } = readParameters(agentLogsSchema, value)
    return deps.localLogs(task, readParams('logs', request), signal)
  })
  handlers.set('ingress.ticket', async (value, { identity }) => deps.ingress().issueTicket(identity.node, value))
  handlers.set('machine.call', (value, { signal }) => manager().offers.machineHub.handleCall(value, signal))
  handlers.set('vote.acknowledged', async (value) => manager().voteDesk.acknowledged(readParameters(v.number(), value)))
  handlers.set('vote.settled', async (value, { identity }) =>
    manager().voteDesk.isSettled(identity.node, readParameters(v.number(), value)),
  )
  handlers.set(
    'vote.process',
    async (value, { identity }) =>
      await manager().voteDesk.recordProcess(identity.node, readProcessReport(value, 'vote.process')),
  )
  handlers.set(
    'vote.stopping',
    async (value, { identity }) => await manager().voteDesk.recordStopping(identity.node, readParameters(v.boolean(), value)),
  )
  handlers.set('raft.snapshot', async (value) => {
    const { from, piece } = readParameters(snapshotSchema, value)
    return await manager().raft.receiveSnapshotPiece(from, piece)
  })
}

/** Linked managers come first. Callers try only the first few, and replaced managers with a directory stay on the list. */
function managersToTry({ managers, manager, pool }: PeerHandlerDeps): readonly ManagerAddress[] {
  const rank = ({ node }: ManagerAddress): number => (node === manager()?.node || pool().link(node) !== undefined ? 0 : 1)
  return managers().toSorted((a, b) => rank(a) - rank(b))
}
