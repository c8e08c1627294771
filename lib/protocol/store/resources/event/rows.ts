/**
 * Declares the replicated store's table of recent events, which `cluster.events` reads. Events are keyed by id, and are not
 * backed up.
 */

import { number, oneOf, string } from '../../../../base/wire/decode.js'
import { eventKinds, type StoredEvent } from '../../../../model/event.js'
import { count, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { EventTable } from './table.js'

const eventForm = openFields<StoredEvent>({
  id: count,
  atMs: plain(number),
  by: text,
  kind: plain(oneOf(...eventKinds)),
  action: text,
  name: text,
  detail: text,
})

export const events = defineResource({
  kinds: { event: kindOfRow({ code: 14, key: string, form: eventForm, backup: 'dropped' }) },
  open() {
    const event = new EventTable()
    return { tables: { event }, view: { events: event as Pick<EventTable, 'newest' | 'values' | 'valuesIn' | 'valuesOf'> } }
  },
})
