/**
 * The messages between the parts of the Raft grader. `skein lab check` starts a child process for each stage (a group of test
 * scenarios). There, a supervisor watches the worker thread that runs the student's code.
 */
import type { StageRequest, StageResult } from './report.js'

/** What the process of one stage is asked to do. */
export interface StageJob extends StageRequest {
  readonly path: string
}

/** What the student's thread sends to its supervisor, and the supervisor to the command. */
export interface StageJobUpdate {
  readonly result: StageResult
  /** False for a failure that has not been shrunk yet. */
  readonly isFinal: boolean
}

/** The slots of the memory that the student's thread shares with its supervisor. */
export const progressSlots = { calls: 0, seed: 1, server: 2, activity: 3 } as const
