/** Derives events from a command that was applied, so that a change and its event are stored together. Pure. */

import { type EventFacts, truncateEventText } from '../../model/event.js'
import { levelOf } from '../../model/level.js'
import { type InNamespace, inNamespace } from '../../model/tenants/namespace.js'
import type { StoreCommand } from './command.js'
import { displayTime } from './display-time.js'
import type { StoreDraft } from './draft.js'
import { rowKinds } from './rows.js'

export function recordEvents(draft: StoreDraft, command: StoreCommand): void {
  const { tables } = draft
  if (levelOf(tables.cluster) < 3) return
  for (const op of command.ops) if (op.op === 'events.add') for (const fields of op.events) add(draft, command, fields)
  for (const was of draft.previous) {
    if (was.kind === 'namespace' && tables.namespace(was.key) === undefined) forgetEvents(draft, was.key)
    const { events } = rowKinds[was.kind]
    if (events === undefined) continue
    const now = tables.read(was).record
    const where = inNamespace(((now ?? was.record) as InNamespace | undefined)?.namespace)
    events(was.record, now, (kind, action, name, detail = '', more = {}) =>
      add(draft, command, { kind, action, name, detail, ...more, ...where }),
    )
  }
}

/** Not part of the operation, because events cannot be put back in their order if the command is refused. */
function forgetEvents({ tables }: StoreDraft, namespace: string): void {
  for (const { id } of tables.events.valuesIn(namespace)) tables.write({ kind: 'event', key: String(id), record: undefined })
}

function add(
  { tables }: StoreDraft,
  { who = '', atMs, wallMs }: StoreCommand,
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
