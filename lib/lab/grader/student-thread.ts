/**
 * The body of the worker thread in which the grader runs a student's Raft. It records each call in the shared `progress` array,
 * so that the supervising thread can detect a hang and report where it is.
 */
import { replaceGlobals } from './globals.js'
import { progressSlots, type StageJob, type StageJobUpdate } from './job.js'
import { loadSubmission, TopLevelGlobals } from './load.js'
import { failedWith } from './report.js'
import { runStage } from './stage.js'
import { type StudentRaft, studentActivities } from './student-raft.js'

/** Loads the student's file and runs one stage. The thread is never used again, so the globals stay replaced. */
export async function runStudent(job: StageJob, progress: Int32Array, send: (update: StageJobUpdate) => void): Promise<void> {
  let calls = 0
  const onCall: StudentRaft['onCall'] = (seed, server, activity) => {
    progress[progressSlots.seed] = seed
    progress[progressSlots.server] = server
    progress[progressSlots.activity] = studentActivities.indexOf(activity)
    Atomics.store(progress, progressSlots.calls, ++calls)
  }
  const topLevel = new TopLevelGlobals()
  replaceGlobals(topLevel)
  onCall(0, 0, 'the top level of the file')
  const imported = await loadSubmission(job.path)
  const loaded = topLevel.rejection ?? imported
  const result =
    'Raft' in loaded
      ? runStage({ ...loaded, onCall }, job, (early) => send({ result: early, isFinal: false }))
      : failedWith(job.stage, loaded)
  send({ result, isFinal: true })
}
