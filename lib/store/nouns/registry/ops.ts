/** Applies logins to registries. Passwords stay sealed. Pure. */
import { SkeinError } from '../../../base/errors.js'
import type { Op } from '../../../model/command.js'
import type { Draft } from '../../draft.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

export function logIn(draft: Draft, { id, username, sealed }: OpOf<'registry.login'>): void {
  draft.write({ kind: 'registry', key: id, record: { id, username, sealed, updatedAtMs: draft.atMs } })
}

export function logOut(draft: Draft, { id }: OpOf<'registry.logout'>): void {
  if (draft.tables.registry(id) === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `registry ${id}: the cluster is not logged in there`, {
      kind: 'registry',
      ref: id,
    })
  draft.write({ kind: 'registry', key: id, record: undefined })
}
