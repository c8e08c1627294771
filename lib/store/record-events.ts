/** Derives events from a command that was applied, so that a change and its event are stored together. Pure. */

import { clipped, type EventFacts } from '../model/event.js'
import { levelOf } from '../model/level.js'
import { type InNamespace, inNamespace } from '../model/namespace.js'
import type { StoreCommand } from './command.js'
import type { Draft } from './draft.js'
import { kinds } from './rows.js'

export function recordEvents(draft: Draft, command: StoreCommand): void {
  const { tables } = draft
  if (levelOf(tables.cluster) < 3) return
  for (const op of command.ops) if (op.op === 'events.add') for (const facts of op.events) add(draft, command, facts)
  for (const was of draft.previous) {
    const { events } = kinds[was.kind]
    if (events === undefined) continue
    const now = tables.read(was).record
    const where = inNamespace(((now ?? was.record) as InNamespace | undefined)?.namespace)
    events(was.record, now, (kind, action, name, detail = '') => add(draft, command, { kind, action, name, detail, ...where }))
  }
}

function add(
  { tables }: Draft,
  { who = '', atMs }: StoreCommand,
  { kind, action, name, detail, lines, namespace }: EventFacts,
): void {
  const [id, by] = [tables.events.newest + 1, tables.node(who)?.name ?? who]
  // The command can no longer be refused, so the write needs no undo.
  tables.write({
    kind: 'event',
    key: String(id),
    record: { id, atMs, by, kind, action, name, detail: clipped(detail), ...(lines && { lines }), ...inNamespace(namespace) },
  })
}
