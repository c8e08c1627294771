/** The operation that records events which no change of the tables implies. Pure. */

import { array, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { eventKinds } from '../../../../model/event.js'
import { operation } from '../../operation.js'

export const eventOps = {
  /** `recordEvents` adds them once the command has succeeded. */
  'events.add': operation(
    {
      level: 3,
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
