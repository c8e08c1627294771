/**
 * The manager's RPC handlers for controlling rollouts, rolling back and rebalancing, and for plans, which are dry runs of a
 * change or a drain.
 */

import { newServiceSpec } from '../../../model/spec/new-spec.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { skippedRunText } from '../../../model/tasks/short-runs.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { rolloutMethods } from '../../../protocol/contract/rollouts.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Op } from '../../../protocol/store/command.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findNode, findService } from '../../../protocol/store/queries.js'
import { rejectStopped } from '../../../protocol/store/resources/service/stopped.js'
import {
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
import type { Handlers } from './handlers.js'
import { containerWarnings } from './present/container-warnings.js'
import { checkEndStateQuotas } from './present/end-state.js'
import { presentService, withWarnings } from './present/present.js'
import { presentVersions } from './present/present-rollout.js'
import { withChanges } from './present/version-changes.js'
import { planEviction, planSpecs } from './previews.js'
import type { CommandWriter } from './writer.js'

type RolloutMethod = keyof typeof rolloutMethods

export function rolloutHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<RolloutMethod> {
  const { store } = deps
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
      return { items: await planEviction(deps, node, context) }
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
      return { items: await planSpecs(deps, specs, context, { missing, ...(release && { release }) }) }
    },
  }
}

function withRollbackWarnings(service: Service, others: readonly string[] = []): Service {
  return withWarnings(service, service.rollout?.isRunSkipped ? [...others, skippedRunText(service.name)] : others)
}
