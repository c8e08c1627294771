import type { JobState, StatusTone } from '../../protocol.js'

/**
 * How the dashboard shows each state of a queue job, in display order. `tone` is its colour, and `time` is the label of the job's
 * timestamp.
 */
export const jobStateStyles: Readonly<Record<JobState, { readonly tone: StatusTone; readonly time: string }>> = {
  waiting: { tone: 'busy', time: 'Due' },
  delayed: { tone: 'busy', time: 'Due' },
  blocked: { tone: 'warn', time: 'Due' },
  active: { tone: 'ok', time: 'Started' },
  completed: { tone: 'ok', time: 'Finished' },
  dead: { tone: 'bad', time: 'Failed' },
  cancelled: { tone: 'off', time: 'Cancelled' },
}

export const displayedJobStates = Object.keys(jobStateStyles) as readonly JobState[]
