/**
 * The RPC handlers for problems (the built-in alerts in `skein status`), their webhook, and bug reports. Any manager can list
 * problems: it asks the leader first, and falls back to its own view.
 */

import { toBytes } from '../../base/bytes.js'
import { isOneOf, SkeinError } from '../../base/errors.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { idFrom } from '../../control/manager/api/object-id.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { webhookId } from '../../model/problem.js'
import { allNamespaces } from '../../model/tenants/namespace.js'
import type { bugReportMethods, PeerReportFetcher } from '../../protocol/contract/insight/bug-report.js'
import type { ProblemList, problemMethods, Webhook } from '../../protocol/contract/insight/problems.js'
import { confinedNamespaceOf } from '../../protocol/contract/principal.js'
import { findNode } from '../../protocol/store/queries.js'
import { noWebhook } from '../../protocol/store/resources/problem/ops.js'
import type { ProblemMonitor } from './monitor.js'

/** A leader that needs longer is probably gone, and this manager's own response is better than none. */
const leaderResponseMs = 3_000
/**
 * How many election timeouts a manager that reaches a majority waits for a leader, so that an ordinary election is not reported
 * as a problem.
 */
const electionTimeoutsToWait = 3

export function problemHandlers(deps: FeatureDeps, monitor: ProblemMonitor): Handlers<keyof typeof problemMethods> {
  const { store } = deps
  const { submit, once } = deps.writer
  const present = (): Webhook | null => {
    const record = store.view().webhook()
    const spec = monitor.spec()
    const failure = monitor.collector.webhookFailure
    if (record === undefined) return null
    const url = spec === undefined ? '' : withoutPassword(spec.url)
    return { url, isSigned: spec?.secret !== undefined, updatedAt: new Date(record.updatedAtMs), ...(failure && { failure }) }
  }
  return {
    'problems.list': async ({ own }, context) => {
      const { principal, namespace, isClusterWide } = context
      const ofLeader = own ? undefined : await callLeader(deps, context)
      if (ofLeader !== undefined) return ofLeader
      // A worker and its apps live in `default`, but may list the nodes.
      const seesCluster =
        principal.key?.namespace === undefined && (isClusterWide === true || confinedNamespaceOf(principal) !== undefined)
      return monitor.collector.list({ seesCluster, ...(!isClusterWide && { namespace }) })
    },
    'webhook.get': async () => present(),
    'webhook.set': async (spec, context) => {
      // `receiver` identifies the recipient of earlier alerts. It stays the same while the URL does.
      const receiver = (monitor.spec()?.url === spec.url && store.view().webhook()?.receiver) || idFrom(context.requestId)
      await submit([{ op: 'webhook.set', receiver, sealed: deps.sealSecret(webhookId, toBytes(JSON.stringify(spec))) }], context)
      return present() ?? Promise.reject(noWebhook())
    },
    'webhook.remove': (_, context) => once(context, () => submit([{ op: 'webhook.remove' }], context)),
    'webhook.test': async () => {
      if (store.view().webhook() === undefined) throw noWebhook()
      const failure = await monitor.test()
      if (failure === undefined) return null
      const message = `the webhook's test failed: ${failure}; check the URL, and that the managers reach it`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'webhook', reason: 'webhook-failed' })
    },
    // Tells another manager whether this one has sent, or could send, the alert about a lost quorum.
    'webhook.alarm': () => monitor.alarm(),
  }
}

export function reportHandlers(
  { store, node }: FeatureDeps,
  fetchReport: PeerReportFetcher,
): Handlers<keyof typeof bugReportMethods> {
  return {
    'nodes.report': async ({ ref }) => {
      const { id, address } = ref === undefined ? { id: node, address: '' } : findNode(store.view(), ref)
      return await fetchReport(id, address)
    },
  }
}

/**
 * Fetches the list from the leader, which alone knows why tasks are pending. Undefined if this manager has to build the list
 * itself.
 */
async function callLeader(deps: FeatureDeps, context: CallContext): Promise<ProblemList | undefined> {
  const { clock, node, leaderNode } = deps
  const { requestId, principal, namespace, isClusterWide, signal } = context
  const endMs = clock.now() + Math.min(context.deadlineMs / 2, electionTimeoutsToWait * deps.electionMs)
  for (;;) {
    const leader = leaderNode()
    if (leader === node) return undefined
    try {
      const deadlineMs = Math.ceil(Math.min(leaderResponseMs, context.deadlineMs / 2))
      const head = {
        requestId,
        principal,
        deadlineMs,
        namespace: isClusterWide ? allNamespaces : namespace,
        ...(signal && { signal }),
      }
      if (leader !== undefined) return await deps.forward(leader, 'problems.list', { own: true }, head)
    } catch (error) {
      if (isOneOf(error, ['ERR_SKEIN_BAD_ACCESS_KEY', 'ERR_SKEIN_ABORTED'])) throw error
      if (leaderNode() === leader) return undefined
    }
    const { voters, reachable } = deps.status().quorum
    if (2 * reachable <= voters || clock.now() >= endMs || signal?.aborted || deps.isStopped()) return undefined
    await deps.leaderChange(endMs - clock.now(), signal)
  }
}

function withoutPassword(text: string): string {
  const url = new URL(text)
  if (url.password === '') return text
  url.password = '***'
  return url.href
}
