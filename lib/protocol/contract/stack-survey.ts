/** What a deploy needs to know about the hosts, and the store does not record. */

import * as v from 'valibot'
import { defineMethod, returns } from './define.js'
import { shortText } from './schemas.js'

/** @internal */
export interface StackHostSurvey {
  /** The node's id. */
  readonly node: string
  /** The caller runs on this machine. Absent if the node's engine does not say. */
  readonly isCaller?: boolean
  /** Those of the requested networks that other tools have created in the engine. */
  readonly networks: readonly string[]
  /** Those of the requested volumes and paths that exist. */
  readonly present: readonly string[]
  /** Set for the node of a stack in Compose mode, from level 8: the project files that it has lacked since it got the stack. */
  readonly awaited?: readonly string[]
  /** The stack's services that last ran here. `hasImageData`: in a VOLUME of the image, which no binding records. */
  readonly ran: readonly { readonly service: string; readonly hasImageData: boolean }[]
}

const names = v.pipe(v.array(v.pipe(v.string(), v.nonEmpty(), v.maxLength(4_096))), v.maxLength(4_096))

/** @internal */
export const surveyMethods = {
  'stacks.survey': defineMethod({
    params: v.strictObject({ stack: shortText, machine: shortText, networks: names, sources: names }),
    result: returns<{ readonly items: readonly StackHostSurvey[] }>(),
    effect: 'read',
    stale: 'refused',
    access: 'operators',
    keyRole: 'deployer',
    level: 7,
  }),
}
