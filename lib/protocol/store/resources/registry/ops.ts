/**
 * The Raft log operations that store and remove credentials for image registries. Every manager applies them. A record's `id`
 * combines the namespace and the registry, and its password stays encrypted (`sealed`). Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { bytes, string } from '../../../../base/wire/decode.js'
import { loginScopeOf } from '../../../../model/data/image.js'
import { operation } from '../../operation.js'
import { checkNamespace } from '../namespace/queries.js'

/** Credentials in a namespace also need the level of namespaces. */
export const registryOps = {
  /** Replaces any earlier credentials for the registry. The leader has encrypted the password. */
  'registry.login': operation({ fields: { id: string, username: string, sealed: bytes } }, (draft, { id, username, sealed }) => {
    checkNamespace(draft.tables, loginScopeOf({ id }).namespace)
    draft.write({ kind: 'registry', key: id, record: { id, username, sealed, updatedAtMs: draft.atMs } })
  }),
  'registry.logout': operation({ fields: { id: string } }, (draft, { id }) => {
    const { registry, namespace } = loginScopeOf({ id })
    if (draft.tables.registry(registry, namespace) === undefined) {
      const message = `registry ${registry}: ${namespace === undefined ? 'the cluster' : `namespace ${namespace}`} is not logged in there`
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'registry', ref: registry })
    }
    draft.write({ kind: 'registry', key: id, record: undefined })
  }),
}
