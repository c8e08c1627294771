/** Describes a student's Raft implementation as the grader (`skein lab check`) has loaded it. */

/** The parts of the student's code that the grader calls. */
export const studentActivities = [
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
export type StudentActivity = (typeof studentActivities)[number]

export function activityOf(method: string): StudentActivity {
  return studentActivities.find((activity) => activity === method) ?? 'a method of its own'
}

/** A student's Raft. */
export interface StudentRaft {
  readonly Raft: new (host: object) => object
  /** The same class from a second evaluation of the file, which has its own module-level variables. */
  readonly Reloaded?: StudentRaft['Raft']
  /** The URL of its file, as stack traces show it. */
  readonly source: string
  /** Runs before every call of its code, so that another thread can say where the code hangs. */
  readonly onCall?: (seed: number, server: number, activity: StudentActivity) => void
}
