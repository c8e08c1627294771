/**
 * The leader's handler for `services.ensure`, an idempotent create-or-update. It writes through the create and replace handlers,
 * so images and rollouts behave as they do there. A caller with only a worker's rights (`restrictedTo`) can confirm a spec, but
 * cannot write one.
 */

import { nanoid } from 'nanoid'
import { isOneOf, SkeinError } from '../../../base/errors.js'
import { retry } from '../../../base/retry.js'
import { ignoredSpecWarnings, planEnsure } from '../../../model/spec/ensure.js'
import { newServiceSpec } from '../../../model/spec/new-spec.js'
import type { Service as ServiceRecord, ServiceSpec } from '../../../model/spec/service.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Op } from '../../../protocol/store/command.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlDeps } from './deps.js'
import type { CallContext, Handlers } from './handlers.js'
import { presentService, withWarnings } from './present/present.js'
import type { CommandWriter } from './writer.js'

type ServiceWrites = (submit: CommandWriter['submit']) => Handlers<'services.create' | 'services.replace'>

/** Concurrent callers with the same spec need one retry. Each further retry means that a different spec was written meanwhile. */
const retriesMax = 10

export function ensureHandler(
  deps: Pick<ControlDeps, 'store' | 'linearizable'>,
  submit: CommandWriter['submit'],
  writesOver: ServiceWrites,
): Handlers<'services.ensure'> {
  const attempt = async ({ spec, restrictedTo }: MethodParams<'services.ensure'>, context: CallContext): Promise<Service> => {
    await deps.linearizable(context.deadlineMs)
    const view = deps.store.view()
    const service = view.serviceByName(spec.name, context.namespace)
    // A spec is written only if the service has never had it, so that an old instance of an app cannot undo a newer one's update.
    // The plan is `write`, `remember` (the spec is current, so only its digest is stored) or `leave`.
    const plan = planEnsure(spec, service, service === undefined ? [] : earlierSpecs(view, service))
    const ensuredOps: Op[] =
      plan.type === 'leave'
        ? []
        : [{ op: 'service.ensured', name: spec.name, ensured: plan.ensured, ...inNamespace(context.namespace) }]
    if (plan.type !== 'write') {
      if (ensuredOps.length > 0 && !restrictedTo) await submit(ensuredOps, context)
      const record = service as ServiceRecord
      const warnings = plan.type === 'leave' ? ignoredSpecWarnings(spec, record) : []
      return { ...withWarnings(presentService(view, record), warnings), ...(warnings.length > 0 && { isIgnored: true }) }
    }
    if (restrictedTo) throw notConfirmed(spec.name, service, restrictedTo)
    const writes = writesOver((ops, its) => submit([...ops, ...ensuredOps], its))
    if (service === undefined) return await writes['services.create']({ spec: plan.spec }, context)
    return await writes['services.replace']({ ref: service.id, spec: plan.spec, version: service.version }, context)
  }
  return {
    'services.ensure': async (params, context) => {
      const spec = newServiceSpec(params.spec)
      // Each attempt gets a new request id. A repeated request is still harmless, because the service stores a digest of the
      // ensured spec.
      return await retry(
        () => attempt({ ...params, spec }, { ...context, requestId: nanoid() }),
        (error, retries) => {
          if (retries === retriesMax || !isOneOf(error, ['ERR_SKEIN_ALREADY_EXISTS', 'ERR_SKEIN_VERSION_CONFLICT'])) throw error
        },
      )
    },
  }
}

function earlierSpecs(view: StoreView, { id, previous, kept = [] }: ServiceRecord): readonly ServiceSpec[] {
  return [...kept.map(({ specVersion }) => view.spec(id, specVersion)?.source), previous].filter((spec) => spec !== undefined)
}

function notConfirmed(name: string, service: ServiceRecord | undefined, role: string): SkeinError<'ERR_SKEIN_FORBIDDEN'> {
  const summary = service === undefined ? 'does not exist' : 'has never had this spec'
  const message = `service ${name} ${summary}, and a worker’s key can only confirm a service; call services.ensure on a manager first`
  return new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role, verb: 'control.services.ensure' })
}
