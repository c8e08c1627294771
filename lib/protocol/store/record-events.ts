/**
 * Derives the entries of the cluster's event history from the rows that a Raft command has changed. It runs on every manager as
 * part of applying the command, so a change and its events are stored together.
 */

import { supports } from '../../model/capabilities.js'
import { type EventFacts, truncateEventText } from '../../model/event.js'
import { levelOf } from '../../model/level.js'
import { type InNamespace, inNamespace } from '../../model/tenants/namespace.js'
import type { StoreCommand } from './command.js'
import { displayTime } from './display-time.js'
import type { StoreDraft } from './draft.js'
import type { EmitEvent } from './resource.js'
import { rowKinds } from './rows.js'

export function recordEvents(draft: StoreDraft, command: Omit<StoreCommand, 'requestId'>): void {
  const { tables } = draft
  // Managers below feature level 3 store no events, and all managers must store the same.
  if (!supports(tables.cluster, 'events')) return
  for (const op of command.ops) if (op.op === 'events.add') for (const fields of op.events) add(draft, command, fields)
  // `previous` has each written row as it was before the command. A kind of row may declare a function that turns its changes
  // into events.
  for (const was of draft.previous) {
    if (was.kind === 'namespace' && tables.namespace(was.key) === undefined) forgetEvents(draft, was.key)
    const { events } = rowKinds[was.kind]
    if (events === undefined) continue
    const now = tables.read(was).record
    const where = inNamespace(((now ?? was.record) as InNamespace | undefined)?.namespace)
    const emit: EmitEvent = (kind, action, name, detail = '', more = {}) =>
      add(draft, command, { kind, action, name, detail, ...more, ...where })
    events(was.record, now, emit, levelOf(tables.cluster))
  }
}

/** Deletes a removed namespace's events. This is not part of the operation, because a rollback could not restore their order. */
function forgetEvents({ tables }: StoreDraft, namespace: string): void {
  for (const { id } of tables.events.valuesIn(namespace)) tables.write({ kind: 'event', key: String(id), record: undefined })
}

function add(
  { tables }: StoreDraft,
  { who = '', atMs, wallMs }: Pick<StoreCommand, 'who' | 'atMs' | 'wallMs'>,
  { kind, action, name, detail, lines, shortage, namespace }: EventFacts,
): void {
  if (namespace !== undefined && tables.namespace(namespace) === undefined) return
  const [id, by] = [tables.events.newest + 1, tables.node(who)?.name ?? who]
  // The command can no longer be refused, so the write needs no undo.
  tables.write({
    kind: 'event',
    key: String(id),
    record: {
      id,
      atMs,
      ...displayTime(tables, { atMs, wallMs }),
      by,
      kind,
      action,
      name,
      detail: truncateEventText(detail),
      ...(lines && { lines }),
      ...(shortage && { shortage }),
      ...inNamespace(namespace),
    },
  })
}
