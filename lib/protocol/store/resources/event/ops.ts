/**
 * The Raft log operation that adds explicit entries to the cluster's event history. Other events are derived from changes of the
 * tables.
 */

import { array, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { eventKinds } from '../../../../model/event.js'
import { operation } from '../../operation.js'

export const eventOps = {
  /** Applying it does nothing. `recordEvents` adds the events once the whole command has succeeded. */
  'events.add': operation(
    {
      fields: {
        events: array(
          object({
            kind: oneOf(...eventKinds),
            action: string,
            name: string,
            detail: string,
            lines: optional(array(string)),
            namespace: optional(string),
          }),
        ),
      },
    },
    () => undefined,
  ),
}
