/** The parts of the student's code that the grader calls. */
export const activities = [
  'the top level of the file',
  'constructor',
  'a timer',
  'the callback for a reply',
  'requestVote',
  'appendEntries',
  'installSnapshot',
  'clientRequest',
  'takeSnapshot',
  'a method of its own',
] as const
export type Activity = (typeof activities)[number]

export function activityOf(method: string): Activity {
  return activities.find((activity) => activity === method) ?? 'a method of its own'
}

/** A student's Raft. */
export interface Subject {
  readonly Raft: new (host: object) => object
  /** The URL of its file, as stack traces show it. */
  readonly source: string
  /** Runs before every call of its code, so that another thread can say where the code hangs. */
  readonly onCall?: (seed: number, server: number, activity: Activity) => void
}
