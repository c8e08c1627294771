/**
 * Applies `service.create` and `service.update` as they are logged below the capability `serviceWrites`, where each manager
 * resolves the spec by itself. Current clusters log `service.write` instead. Old logs must replay as before, so these rules must
 * not change.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ServiceSpec } from '../../../../../model/spec/service.js'
import { haveSameVersion } from '../../../../../model/spec/spec-change.js'
import type { RollbackCause } from '../../../../../model/tasks/rollout.js'
import type { StoreDraft } from '../../../draft.js'
import { addService, cannotRenameError, replaceSpec, serviceOf, serviceVersionConflictError } from '../records.js'
import { resolveIn } from '../resolve-in.js'

interface Creation {
  readonly id: string
  readonly spec: ServiceSpec
  readonly namespace?: string | undefined
}

interface Update {
  readonly id: string
  readonly spec: ServiceSpec
  readonly ifVersion?: number | undefined
  readonly rollback?: RollbackCause | undefined
}

export function applyUnresolvedCreate(draft: StoreDraft, { id, spec: inputSpec, namespace }: Creation): void {
  const { spec, resolved } = resolveIn(draft.tables, namespace, inputSpec)
  addService(draft, id, spec, resolved)
}

export function applyUnresolvedUpdate(draft: StoreDraft, { id, spec: inputSpec, ifVersion, rollback }: Update): void {
  const was = serviceOf(draft, id)
  if (ifVersion !== undefined && ifVersion !== was.version) throw serviceVersionConflictError(was, ifVersion)
  const { spec, resolved } = resolveIn(draft.tables, was.namespace, inputSpec)
  if (spec.name !== was.spec.name) throw cannotRenameError(was, spec.name)
  if (rollback === undefined && isDeepStrictEqual(spec, was.spec)) return
  const old = draft.tables.spec(id, was.specVersion)
  const isSame = rollback === undefined && old !== undefined && haveSameVersion(old, resolved)
  replaceSpec(draft, was, spec, resolved, isSame ? was.specVersion : was.specVersion + 1, rollback)
}
