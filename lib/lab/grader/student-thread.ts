import { replaceGlobals } from './globals.js'
import { type Job, type JobUpdate, progressSlots } from './job.js'
import { load, TopLevel } from './load.js'
import { failedWith } from './report.js'
import { runStage } from './stage.js'
import { activities, type Subject } from './subject.js'

/** Loads the student's file and runs one stage. The thread is never used again, so the globals stay replaced. */
export async function runStudent(job: Job, progress: Int32Array, send: (update: JobUpdate) => void): Promise<void> {
  let calls = 0
  const onCall: Subject['onCall'] = (seed, server, activity) => {
    progress[progressSlots.seed] = seed
    progress[progressSlots.server] = server
    progress[progressSlots.activity] = activities.indexOf(activity)
    Atomics.store(progress, progressSlots.calls, ++calls)
  }
  const topLevel = new TopLevel()
  replaceGlobals(topLevel)
  onCall(0, 0, 'the top level of the file')
  const imported = await load(job.path)
  const loaded = topLevel.rejection ?? imported
  const result =
    'Raft' in loaded
      ? runStage({ ...loaded, onCall }, job, (early) => send({ result: early, isFinal: false }))
      : failedWith(job.stage, loaded)
  send({ result, isFinal: true })
}
