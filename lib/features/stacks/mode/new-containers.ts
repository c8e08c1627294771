/**
 * Warns when a stack in Compose mode gets a new container where Docker Compose would keep the old one, because files outside
 * volumes are then lost.
 */

import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../../../model/spec/service.js'
import { haveSameProgram } from '../../../model/spec/spec-change.js'
import {
  containerKeyOf,
  newContainerText,
  restartsInPlace,
  shareContainers,
  startFirstText,
} from '../../../model/stacks/container-reuse.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { updateOrderOf } from '../../../model/tasks/update-order.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Remark } from '../../../protocol/contract/waiting.js'

interface Update {
  readonly current: Pick<Service, 'spec' | 'running'>
  readonly spec: ServiceSpec
}

/** Leaves out the updates that stop first to keep their containers. */
export function containerNotesOf(updates: readonly Update[], o: { readonly isRollback?: boolean }): readonly Remark[] {
  return newContainerNotes(
    updates.filter(({ current, spec }) => !restartsInPlace(current.spec, spec)),
    o,
  )
}

export function newContainerNotes(updates: readonly Update[], o: { readonly isRollback?: boolean }): readonly Remark[] {
  return updates.flatMap((update) => {
    const text = modeOfService(update.spec) === 'compose' ? noteOn(update, o) : undefined
    return text === undefined ? [] : { type: 'note', about: 'rollout', text }
  })
}

/**
 * Warns of services that would reuse their containers, but cannot on a routed network (one whose container addresses work across
 * nodes). `containerKeyOf` is undefined for a service that never reuses them.
 * @param routed The names of the networks that are routed after the deploy.
 */
export function routedContainerWarnings(specs: readonly ServiceSpec[], routed: readonly string[]): readonly Remark[] {
  return specs.flatMap((spec) => {
    const network = spec.task.networks?.find((name) => routed.includes(name))
    if (network === undefined || containerKeyOf(resolveServiceSpec(spec).resolved) === undefined) return []
    const text = `${spec.name} is on the routed network ${network}, so every restart erases its files outside volumes; keep its data in volumes, and set \`x-skein-reuse-container: false\` to silence this warning`
    return { type: 'warning', about: 'mode', text }
  })
}

function noteOn({ current, spec }: Update, { isRollback }: { readonly isRollback?: boolean }): string | undefined {
  const [was, now] = [resolveServiceSpec(current.spec).resolved, resolveServiceSpec(spec).resolved]
  // Nothing is lost if the service does not reuse containers, or if the update replaces no task.
  if (containerKeyOf(was) === undefined || haveSameProgram(was, now)) return undefined
  // The new spec could reuse the container, but not while the old task still runs in it.
  if (shareContainers(was, now))
    return current.running > 0 && updateOrderOf(spec, now) === 'start-first' ? startFirstText(spec.name) : undefined
  if (isRollback) return newContainerText(spec.name, 'it is rolled back')
  const hasOnlyNewFiles = shareContainers(withoutUploads(was), withoutUploads(now))
  return hasOnlyNewFiles ? newContainerText(spec.name, 'its uploaded read-only files have changed') : undefined
}

function withoutUploads(spec: ResolvedServiceSpec): ResolvedServiceSpec {
  const mounts = (spec.task.mounts ?? []).map((mount) => (mount.type === 'files' ? { ...mount, digest: '' } : mount))
  return { ...spec, task: { ...spec.task, mounts } }
}
