/**
 * A start gate says whether a new version's first task may start, or must wait for the service's dependencies or its pre-deploy
 * task. `start-conditions.ts` computes it.
 */
import type { Task } from '../../model/tasks/task.js'
import type { Op } from '../../protocol/store/command.js'

export type StartGate =
  | { readonly state: 'open' }
  /** `isStuck`: nothing under way will open the gate. The planner must emit `ops`, which move the pre-deploy task along. */
  | {
      readonly state: 'wait'
      readonly reason: string
      readonly isStuck?: boolean
      /** A migration that may fail without end is trying again. No deadline ends the wait during that attempt. */
      readonly isRetrying?: boolean
      /** The wait ends at this time. */
      readonly untilMs?: number | undefined
      /** The name of a migration whose previous run must finish first: this service, or one that it waits for. */
      readonly previousRunOf?: string
      readonly ops?: readonly Op[]
      /** The name of a service whose canary an operator must promote first. */
      readonly canaryOf?: string
      /** The names of the services that keep the gate closed. */
      readonly blockedBy?: readonly string[]
    }
  | { readonly state: 'failed'; readonly reason: string; readonly task?: Task; readonly blockedBy?: readonly string[] }
