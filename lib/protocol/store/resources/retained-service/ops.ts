/**
 * Retains data about a stack's services between deploys: the spec of a service that was removed with its stack (`removed`), and
 * the image that was pulled or built for its next deploy (`prepared`). Every manager applies these changes. Pure.
 */

import { encode } from '../../../../base/wire/codec.js'
import { anything, array, object, optional, type Reader, record, string } from '../../../../base/wire/decode.js'
import { levelFor } from '../../../../model/capabilities.js'
import type { Service } from '../../../../model/spec/service.js'
import {
  type ImagePin,
  type RetainedService,
  recordedImageText,
  retainedServicesMax,
} from '../../../../model/stacks/retained-service.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { modeLabels } from '../../../../model/stacks/stack-mode.js'
import { defaultNamespace, inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { checkNamespace } from '../namespace/queries.js'
import { rejectOverQuota } from '../namespace/quotas.js'
import { releaseBytesIn } from '../release/queries.js'
import { retainedServiceKey } from './rows.js'

type Ref = Pick<RetainedService, 'stack' | 'namespace' | 'name'>

/** A resolved image. The API handler has already validated it. */
const pin = record(anything) as Reader<unknown> as Reader<ImagePin>

export const retainedServiceOps = {
  /** An entry without a pin forgets the service's prepared image. */
  'keptService.prepare': operation(
    {
      fields: { stack: string, namespace: optional(string), images: array(object({ name: string, pin: optional(pin) })) },
    },
    (draft, { stack, namespace, images }) => {
      checkNamespace(draft.tables, namespace)
      const used = releaseBytesIn(draft.tables, namespace ?? defaultNamespace)
      for (const { name, pin: prepared } of images) {
        const ref = { stack, ...inNamespace(namespace), name }
        const { removed, built } = draft.tables.keptService(ref) ?? {}
        // Remember which image the service had when the new one was prepared.
        const preparedOver = recordedImageText((draft.tables.serviceByName(name, namespace)?.spec ?? removed)?.task ?? {})
        write(draft, {
          ...ref,
          removed,
          ...(built && { built }),
          ...(prepared && { prepared, ...(preparedOver && { preparedOver }) }),
        })
      }
      const more = releaseBytesIn(draft.tables, namespace ?? defaultNamespace) - used
      rejectOverQuota(draft.tables, namespace, 'releaseBytes', { subject: `the images of stack ${stack}`, used, more })
    },
  ),
  /** Replaces the list of the service's unreleased builds. */
  'keptService.built': operation(
    {
      level: levelFor('unreleasedBuilds'),
      fields: { stack: string, namespace: optional(string), name: string, images: array(string) },
    },
    (draft, { stack, namespace, name, images }) => {
      checkNamespace(draft.tables, namespace)
      const ref = { stack, ...inNamespace(namespace), name }
      const used = releaseBytesIn(draft.tables, namespace ?? defaultNamespace)
      // The version stays, because it tells when an image was prepared.
      const { built: _, version, ...rest } = draft.tables.keptService(ref) ?? {}
      write(draft, { ...rest, ...ref, ...(images.length > 0 && { built: images }) }, version)
      const more = releaseBytesIn(draft.tables, namespace ?? defaultNamespace) - used
      rejectOverQuota(draft.tables, namespace, 'releaseBytes', { subject: `the images of stack ${stack}`, used, more })
    },
  ),
}

/**
 * Called when a service is removed. Retains its spec only if this command is part of a stack removal that asked for that. The
 * stack's fence, which records its latest deploy or removal, then has `remembers` and this command's version.
 */
export function keepRemoved(draft: StoreDraft, service: Service): void {
  const ref = refOf(service)
  const fence = draft.tables.stackFence(ref)
  if (!fence?.remembers || fence.version !== draft.version) return
  const { spec } = service
  // The labels name the node of the last deploy, which the stack may have left since.
  const node = spec.labels?.[modeLabels.node] && draft.tables.stackNode(ref)?.node
  const removed = node ? { ...spec, labels: { ...spec.labels, [modeLabels.node]: node } } : spec
  write(draft, { ...draft.tables.keptService(ref), ...ref, removed })
}

/** Called when a service is created. */
export function forgetRemoved(draft: StoreDraft, service: Service): void {
  const retained = draft.tables.keptService(refOf(service))
  if (retained?.removed !== undefined) write(draft, { ...retained, removed: undefined })
}

export function forgetRetainedServices(draft: StoreDraft, all: readonly RetainedService[]): void {
  for (const each of all) draft.write({ kind: 'keptService', key: retainedServiceKey(each), record: undefined })
}

function refOf({ spec, namespace }: Service): Ref {
  return { stack: spec.labels?.[stackLabel] ?? '', ...inNamespace(namespace), name: spec.name }
}

function write(draft: StoreDraft, retained: Omit<RetainedService, 'version' | 'sizeBytes'>, version = draft.version): void {
  const was = draft.tables.keptService(retained)
  const sizeBytes = encode([
    retained.stack,
    retained.name,
    retained.removed ?? null,
    retained.prepared ?? null,
    ...(retained.built ?? []),
  ]).length
  const record = (retained.removed ?? retained.prepared ?? retained.built) && { ...retained, version, sizeBytes }
  if (was === undefined && record === undefined) return
  if (was === undefined) {
    const newestFirst = [...draft.tables.retainedServicesIn(retained.namespace)].sort((a, b) => b.version - a.version)
    forgetRetainedServices(draft, newestFirst.slice(retainedServicesMax - 1))
  }
  draft.write({ kind: 'keptService', key: retainedServiceKey(retained), record })
}
