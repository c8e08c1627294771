/**
 * The leader's RPC handlers for locks and duties (singletons, cron jobs and leader callbacks). A process opens and renews a
 * lease, and under it queues claims for locks and duties. A ticket is the id of a claim, and a run is one call of a duty's
 * function.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import type { CallContext, Handlers } from '../../../control/manager/api/handlers.js'
import { smallWriteHandlers } from '../../../control/manager/api/small-writes.js'
import type { CommandWriter } from '../../../control/manager/api/writer.js'
import { keyIn, leaseId, nameKey, reserveMs, type WorkRun } from '../../../model/apps/lease.js'
import { defaultNamespace, inNamespace } from '../../../model/tenants/namespace.js'
import type { LeaseResponse, leaseMethods } from '../../../protocol/contract/apps/leases.js'
import type { LeaseChange } from '../../../protocol/store/resources/lease/ops.js'
import { leaseEnded } from '../../../protocol/store/resources/lease/ops.js'
import { namespacesSeen } from '../../../protocol/store/resources/namespace/queries.js'
import type { Store } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { dialBriefly } from './dial-holder.js'
import { grantOf, type LeaseController, type LeaseControllerDeps } from './lease-controller.js'
import { presentDuties } from './present-duties.js'

export interface LeaseDeps extends Pick<LeaseControllerDeps, 'clock' | 'dial'> {
  readonly store: Store
  readonly electionMs: number
  /** @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  leaseController(): LeaseController
}

/** A default lease lasts at least this many election timeouts, so that it survives the loss of a leader. */
const defaultElections = 5
/** A failed run that lasted this long resets the count of consecutive failures, and with it the restart backoff. */
const steadyMs = 60_000

export function leaseHandlers(deps: LeaseDeps, { submit }: Pick<CommandWriter, 'submit'>): Handlers<keyof typeof leaseMethods> {
  const { store, clock, electionMs } = deps
  const write = (change: LeaseChange, context: CallContext) =>
    submit([{ wallMs: clock.wallMs(), ...change, ...inNamespace(context.namespace) }], context)
  const runsOf = (ticket: string, { namespace }: CallContext): readonly WorkRun[] => {
    const { leases } = store.view()
    const claim = leases.claim(keyIn(namespace, ticket))
    return (claim && leases.duty(nameKey(claim))?.runs) ?? []
  }
  // A holder of 0.10.0 announces its stops and its last work only if it gets these flags.
  const response = (): LeaseResponse => ({ wallMs: clock.wallMs(), hasHandBack: true, hasLastWork: true })
  return {
    'leases.open': async ({ nonce, node, epoch, ttlMs: requestedMs, mayExtend }, context) => {
      const ttlMs = mayExtend ? Math.max(requestedMs, defaultElections * electionMs) : requestedMs
      if (ttlMs < electionMs) throw tooShort(ttlMs, electionMs)
      // A peer sends its epoch (the count of its starts), and must name its own node. A client has no epoch, and must not name
      // any node.
      if (epoch === undefined ? store.view().node(node) !== undefined : context.principal.node !== node) throw notOwnNode(node)
      const address = await acceptingAddress(deps, node)
      const version = await write({ op: 'lease.open', nonce, node, epoch: epoch ?? 0, address, ttlMs }, context)
      const lease = store.view().leases.lease(leaseId(nonce, version))
      if (lease === undefined) throw leaseEnded()
      return { lease: lease.id, ttlMs: lease.ttlMs, ...response() }
    },
    'leases.renew': async ({ lease }, { namespace }) => {
      const sent = await deps.leaseController().renew(lease, namespace)
      const isKeyless = namespace !== defaultNamespace && store.view().keyLifetimes.countOf(lease) === 0
      return { sent, ...response(), ...(isKeyless && { isKeyless }) }
    },
    'leases.setTask': async ({ lease, task }, context) => {
      await submit([{ op: 'lease.task', lease, task, ...inNamespace(context.namespace) }], context)
      return null
    },
    'leases.announceStop': async ({ lease, work }, context) => {
      await submit([{ op: 'lease.stopping', lease, work, ...inNamespace(context.namespace) }], context)
      return null
    },
    'leases.expectLastWork': async ({ lease, state }, context) => {
      await submit([{ op: 'lease.lastWork', lease, state, ...inNamespace(context.namespace) }], context)
      return null
    },
    'leases.close': async ({ lease, isExpired }, context) => {
      await write({ op: 'lease.end', lease, ...(isExpired && { reserveMs: reserveMs.closed }) }, context)
      return null
    },
    lease: ({ lease }, { namespace, signal }) => deps.leaseController().follow(lease, namespace, signal),
    ...smallWriteHandlers<'claims.ask' | 'claims.drop', 'claims.writes'>(store, 'claims.writes', {
      'claims.ask': {
        ops: (request) => [{ op: 'claim.ask', wallMs: clock.wallMs(), ...request }],
        result: (_, { ticket }, { namespace }) => grantOf(store.view().leases, keyIn(namespace, ticket)),
        explain: (error, { name }, { namespace }) => withHolder(store.view(), keyIn(namespace, name), error),
      },
      'claims.drop': { ops: ({ ticket }) => [{ op: 'claim.drop', wallMs: clock.wallMs(), ticket }], result: () => null },
    }),
    'claims.overrun': async ({ ticket }, context) => {
      await write({ op: 'claim.overrun', ticket }, context)
      return null
    },
    // Starts the cron run for the scheduled time `forMs`. Returns its fencing token, or null if this claim has not started it.
    'runs.start': async ({ ticket, forMs }, context) => {
      await write({ op: 'run.start', ticket, forMs }, context)
      const [run] = runsOf(ticket, context)
      return run?.ticket === ticket && run.forMs === forMs && run.outcome === 'running' ? run.fence : null
    },
    // Starts a run that was requested manually with `duties.run`.
    'runs.take': async ({ ticket }, context) => {
      await write({ op: 'run.take', ticket }, context)
      const [run] = runsOf(ticket, context)
      if (run?.ticket !== ticket || run.outcome !== 'running' || run.forMs === undefined) return null
      return { fence: run.fence, forMs: run.forMs }
    },
    'runs.end': async (end, context) => {
      await write({ op: 'run.end', ...end }, context)
      return failuresInRow(runsOf(end.ticket, context))
    },
    'runs.skip': async (times, context) => {
      await write({ op: 'run.skip', ...times }, context)
      return null
    },
    'runs.succeed': async (run, context) => {
      await write({ op: 'run.succeed', ...run }, context)
      return null
    },
    'duties.list': async ({ only }, context) => {
      const view = store.view()
      const items = namespacesSeen(view, context).flatMap((namespace) => presentDuties(view, namespace, only))
      // The whole history of all namespaces would not fit in one response.
      const presented = context.seesAll ? items.map((duty) => ({ ...duty, runs: duty.runs.slice(0, 1) })) : items
      return { items: presented, version: view.version, stale: false }
    },
    'duties.run': async ({ name }, context) => {
      await write({ op: 'run.request', name }, context)
      return null
    },
    'duties.release': async ({ name }, context) => {
      await write({ op: 'claim.release', name }, context)
      return null
    },
    'duties.evict': async (_, context) => {
      if (context.namespace === defaultNamespace) throw notForDefault()
      // One command for each lease, because a lease may have thousands of keys.
      for (const { id } of store.view().leases.ofTenant(context.namespace))
        await write({ op: 'lease.end', lease: id }, { ...context, requestId: `${context.requestId}.${id}` })
      return null
    },
  }
}

/** Returns '' unless the node accepts a connection. A node behind NAT always refuses, which must not count as its death. */
async function acceptingAddress(deps: LeaseDeps, node: string): Promise<string> {
  const address = deps.store.view().node(node)?.address ?? ''
  return address !== '' && (await dialBriefly(deps, address)) === 'accepting' ? address : ''
}

/**
 * Adds the holder's name to the error for a held lock. This is not done when the log entry is applied, because the outcome stored
 * there must be the same in every release.
 */
function withHolder(view: StoreView, queue: string, error: unknown): unknown {
  const [claim] = view.leases.queue(queue)
  if (claim === undefined || !isSkeinError(error, 'ERR_SKEIN_PRECONDITION') || error.detail.what !== 'held') return error
  return new SkeinError(error.code, error.message, { ...error.detail, holder: view.node(claim.node)?.name ?? claim.node })
}

function failuresInRow(runs: readonly WorkRun[]): number {
  let failures = 0
  for (const { outcome, startedMs, endedMs } of runs) {
    if (endedMs === undefined) continue
    if (outcome !== 'failed') break
    failures++
    if (endedMs - startedMs >= steadyMs) break
  }
  return failures
}

function tooShort(ttlMs: number, electionMs: number): SkeinError {
  const message = `leaseMs: ${ttlMs} is shorter than this cluster's election timeout; use at least ${electionMs}`
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'leaseMs', got: ttlMs })
}

function notOwnNode(node: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `leases.open: only node ${node} may open its leases`, { option: 'node' })
}

function notForDefault(): SkeinError {
  const message =
    'duties.evict serves to empty a namespace before its removal, and default cannot be removed; name another namespace'
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'namespace is the default', reason: 'not-applicable' })
}
