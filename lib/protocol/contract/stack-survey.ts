/**
 * The RPC declaration by which a stack deploy learns facts about each host that the cluster's state does not record, such as
 * which networks, volumes and paths already exist there. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { UnnamedVolume } from '../../model/data/unnamed-volume.js'
import type { LimitController } from '../../model/nodes/limit-controllers.js'
import { defineMethod, returns } from './define.js'
import { shortText } from './schemas.js'

/** @internal */
export interface StackHostSurvey {
  /** The node's id. */
  readonly node: string
  /** True if the caller runs on this node's host. Absent if the node's engine does not report that. */
  readonly isCaller?: boolean
  /** Those of the requested networks that other tools have created in the engine. */
  readonly networks: readonly string[]
  /** The cgroup controllers that the host lacks. */
  readonly unenforced?: readonly LimitController[]
  /** Those of the requested volumes and paths that exist. */
  readonly present: readonly string[]
  /** Set for the one node that runs a stack in Compose mode: the project files that it has lacked since it got the stack. */
  readonly awaited?: readonly string[]
  /**
   * The stack's services that last ran here. `hasImageData`: the service has data in a VOLUME of its image, whose node the
   * cluster does not record.
   */
  readonly ran: readonly { readonly service: string; readonly hasImageData: boolean }[]
}

const names = v.pipe(v.array(v.pipe(v.string(), v.nonEmpty(), v.maxLength(4_096))), v.maxLength(4_096))

/**
 * `machine` identifies the caller's host, and `sources` are the volumes and paths to look for. The caller needs a manager's
 * credentials (`access`), or an access key with at least the role `deployer`.
 * @internal
 */
export const surveyMethods = {
  'stacks.survey': defineMethod({
    params: v.strictObject({ stack: shortText, machine: shortText, networks: names, sources: names }),
    result: returns<{ readonly items: readonly StackHostSurvey[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** The unnamed volumes with data that the containers of a Docker Compose project have. `unchecked` names the nodes that cannot say. */
  'stacks.unnamedVolumes': defineMethod({
    params: v.strictObject({ project: shortText }),
    result: returns<{
      readonly items: readonly (UnnamedVolume & { readonly nodeName: string })[]
      readonly unchecked: readonly string[]
    }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
}
