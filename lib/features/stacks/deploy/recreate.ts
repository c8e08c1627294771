/** Decides which unchanged services get new tasks, and which anonymous volumes the next tasks get. */

import { randomBytes } from 'node:crypto'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { haveSameProgram } from '../../../model/spec/spec-change.js'
import { carriedTemplateOf, withCarriedTemplate } from '../../../model/stacks/carried-volumes.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { StackMemory } from '../../../protocol/contract/data/stack-memory.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { PlanOptions } from '../../../protocol/contract/stacks.js'

/** @param current The service as it is, unless it is new. */
export function withAnonymousVolumes(
  spec: ServiceSpec,
  current: ServiceSpec | undefined,
  { templates }: StackMemory,
  policy: PlanOptions['anonymousVolumes'],
): ServiceSpec {
  const template = templates.find(({ service }) => service === spec.name)?.template
  if (current === undefined || template === undefined || modeOfService(spec) !== 'compose') return spec
  if (policy === 'renew') return withCarriedTemplate(spec, randomBytes(8).toString('hex'))
  const keeps = replacesTasks(current, spec) ? policy === 'keep' : carriedTemplateOf(current) !== undefined
  return keeps ? withCarriedTemplate(spec, template) : spec
}

/** The named services whose tasks the deploy itself leaves running, each after its dependencies. A schedule has no such tasks. */
export function toRecreate(
  specs: readonly ServiceSpec[],
  named: readonly string[],
  current: readonly Service[],
): readonly string[] {
  return specs.flatMap((spec) => {
    const was = named.includes(spec.name) ? current.find(({ name }) => name === spec.name) : undefined
    return was === undefined || was.stopped || spec.mode?.schedule !== undefined || replacesTasks(was.spec, spec) ? [] : spec.name
  })
}

function replacesTasks(was: ServiceSpec, now: ServiceSpec): boolean {
  return !haveSameProgram(resolveServiceSpec(was).resolved, resolveServiceSpec(now).resolved)
}
