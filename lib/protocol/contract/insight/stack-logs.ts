/** The merged output of a stack's services. */

import type { LogOptions } from '../../../model/tasks/task-io.js'
import type { LogLine } from './logs.js'

/** Chooses the services and the lines of `stacks.logs`. `tail` counts for each task, or in Compose mode for each replica. */
export interface StackLogOptions extends LogOptions {
  /** Names as in the file or as in the cluster. Default: all, also those that are deployed while you follow. */
  readonly services?: readonly string[] | undefined
}

/** One line of a stack's output, with its service. */
export interface StackLogLine extends LogLine {
  /** The service's name in the cluster. */
  readonly service: string
  /** The line is from the service's pre-deploy command. */
  readonly isPreDeploy?: true
}
