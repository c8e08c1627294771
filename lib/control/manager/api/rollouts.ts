/**
 * The manager's RPC handlers for controlling rollouts, rolling back and rebalancing, and for plans, which are dry runs of a
 * change or a drain.
 */

import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { setImmediate } from '../../../base/timers.js'
import { newServiceSpec } from '../../../model/spec/new-spec.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { skippedRunText } from '../../../model/tasks/short-runs.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { rolloutMethods } from '../../../protocol/contract/rollouts.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Op } from '../../../protocol/store/command.js'
import { findNode, findService } from '../../../protocol/store/index.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { rejectStopped } from '../../../protocol/store/resources/service/stopped.js'
import {
  dryRun,
  dryRunDrain,
  promotionOps,
  rebalancePlanOf,
  rejectBusyRebalance,
  rejectDrainOverBudget,
  requestedAbort,
  requestedRollback,
  retryFailedOps,
} from '../../orchestrator/index.js'
import { prepareSpec } from '../engines/prepare-spec.js'
import type { ControlDeps } from './deps.js'
import type { CallContext, Handlers } from './handlers.js'
import { containerWarnings } from './present/container-warnings.js'
import { checkEndStateQuotas } from './present/end-state.js'
import { presentService, withWarnings } from './present/present.js'
import { presentVersions } from './present/present-rollout.js'
import { withChanges } from './present/version-changes.js'
import type { CommandWriter } from './writer.js'

type RolloutMethod = keyof typeof rolloutMethods

export function rolloutHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<RolloutMethod> {
  const { store, clock } = deps
  const view = () => store.view()
  const find = (ref: string, visibility: Visibility) => findService(namespaceView(view(), visibility), ref)
  const findStarted = (ref: string, visibility: Visibility) => {
    const service = find(ref, visibility)
    rejectStopped(service)
    return service
  }
  const present = (ref: string, visibility: Visibility) => presentService(view(), find(ref, visibility))
  return {
    'rollouts.rollback': async ({ ref, to, revertAccessRules }, context) => {
      const was = find(ref, context)
      await once(context, () =>
        submit([requestedRollback(view(), findStarted(ref, context), to, { revertAccessRules })], context),
      )
      return withRollbackWarnings(present(ref, context), containerWarnings(view(), was))
    },
    // Pauses or resumes a rollout.
    'rollouts.steer': async ({ ref, action }, context) => {
      const { id } = findStarted(ref, context)
      const steer: Op = { op: 'rollout.steer', id, action }
      await submit(action === 'resume' ? [steer, ...retryFailedOps(view(), id)] : [steer], context)
      return present(id, context)
    },
    // Promotes or aborts a canary, the first few tasks of a new version.
    'rollouts.decide': async ({ ref, action }, context) => {
      await once(context, async () => {
        const service = findStarted(ref, context)
        const ops = action === 'abort' ? [requestedAbort(view(), service)] : promotionOps(service)
        if (ops.length > 0) await submit(ops, context)
      })
      return withRollbackWarnings(present(ref, context))
    },
    'rollouts.versions': async ({ ref, changes }, context) => {
      const service = find(ref, context)
      const items = presentVersions(view(), service)
      return { items: changes ? withChanges(view(), service, items) : items }
    },
    'nodes.planDrain': async ({ ref }, context) => {
      const node = findNode(view(), ref)
      rejectDrainOverBudget(view(), node)
      const options = { version: view().version, nowMs: store.time.peek(), missing: 'refuse' } as const
      const plans = await inSlices(dryRunDrain(store.rows(), node, options), clock, context)
      const services = plans.flatMap(({ name, namespace }) => view().serviceByName(name, namespace) ?? [])
      // What the drain would do to each service's volume data.
      const fates = await deps.features().offers.dataFates(services, node.id)
      const items = plans.map((plan) => {
        const data = fates.filter(({ service, namespace }) => service === plan.name && namespace === plan.namespace)
        return data.length === 0 ? plan : { ...plan, data }
      })
      return { items }
    },
    'services.rebalance': async ({ ref }, context) => {
      const service = findStarted(ref, context)
      const plan = rebalancePlanOf(view(), service, store.time.peek())
      await once(context, async () => {
        rejectBusyRebalance(view(), service)
        if (plan.count > 0) await submit([{ op: 'rebalance.begin', id: service.id, isAutomatic: false }], context)
      })
      return plan
    },
    'services.planRebalance': async ({ ref }, context) => rebalancePlanOf(view(), find(ref, context), store.time.peek()),
    'rollouts.plan': async ({ specs: inputSpecs, missing, removed = [], release }, context) => {
      const specs: ServiceSpec[] = []
      for (const spec of inputSpecs) {
        const was = view().serviceByName(spec.name, context.namespace)
        const write = { service: was?.id ?? '', spec: newServiceSpec(spec, was?.spec), context }
        specs.push((await prepareSpec(deps, write)).spec)
      }
      const tenant = view().namespace(context.namespace)
      if (tenant) checkEndStateQuotas(view(), tenant, { services: specs, removed })
      // The operations with which the deploy would bind volumes to nodes. They restrict where tasks can be placed.
      const bindings = await deps.features().offers.bindingsFor(specs, context.namespace)
      const options = {
        bindings,
        version: view().version,
        nowMs: store.time.peek(),
        missing,
        namespace: context.namespace,
        ...(release && { release }),
      }
      return { items: await inSlices(dryRun(store.rows(), specs, options), clock, context) }
    },
  }
}

/** How long a plan may block the event loop, which raft heartbeats also need. */
const sliceMs = 8

async function inSlices<T>(work: Generator<void, T>, clock: Clock, { deadlineMs, signal }: CallContext): Promise<T> {
  const endMs = clock.now() + deadlineMs
  for (let fromMs = clock.now(); ; ) {
    const next = work.next()
    if (next.done) return next.value
    if (clock.now() - fromMs < sliceMs) continue
    await setImmediate()
    fromMs = clock.now()
    if (signal?.aborted) throw new SkeinError('ERR_SKEIN_ABORTED', 'the plan was aborted by its caller', { what: 'plan' })
    if (fromMs > endMs)
      throw new SkeinError('ERR_SKEIN_TIMEOUT', 'the plan was not finished in time; allow more time', {
        what: 'plan',
        timeoutMs: deadlineMs,
      })
  }
}

function withRollbackWarnings(service: Service, others: readonly string[] = []): Service {
  return withWarnings(service, service.rollout?.isRunSkipped ? [...others, skippedRunText(service.name)] : others)
}
