/** Applies logins to registries. Passwords stay sealed. Pure. */

import { SkeinError } from '../../../base/errors.js'
import { bytes, string } from '../../../wire/decode.js'
import { operation } from '../../operation.js'

export const registryOps = {
  /** Replaces an earlier login to the registry. The leader sealed the password. */
  'registry.login': operation(
    { level: 3, fields: { id: string, username: string, sealed: bytes } },
    (draft, { id, username, sealed }) => {
      draft.write({ kind: 'registry', key: id, record: { id, username, sealed, updatedAtMs: draft.atMs } })
    },
  ),
  'registry.logout': operation({ level: 3, fields: { id: string } }, (draft, { id }) => {
    if (draft.tables.registry(id) === undefined)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `registry ${id}: the cluster is not logged in there`, {
        kind: 'registry',
        ref: id,
      })
    draft.write({ kind: 'registry', key: id, record: undefined })
  }),
}
