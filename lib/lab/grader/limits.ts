/**
 * The resource limits that the grader (`skein lab check`) puts on a student's Raft. docs/reference/limits.md lists them. Limits
 * on counts, unlike those on time, give the same result on every machine.
 */
export const graderLimits = {
  /** In one call of the student's code. Sending the longest log entry by entry to four followers takes about 600. */
  messagesPerCall: 2_000,
  /** In one run, plus `messagesPerCommand` for each command. A plain Raft sends a few hundred. */
  messagesPerRun: 30_000,
  messagesPerCommand: 1_000,
  /** The average over the runs of a stage. Without it, a steady flood would end only at the limit on time. */
  messagesPerSeed: 10_000,
  /** One message, or the stored state, as JSON. The longest log takes about 5,000. */
  jsonLength: 1_000_000,
  /** Pending timers of one server. Code that ignores old timers, and never clears them, has several hundred. */
  timers: 10_000,
  printsPerCall: 1_000,
  printedLengthPerRun: 16_000_000,
  /** CPU time of one call. With an endless loop, all four stages then finish within ten seconds. */
  callCpuMs: 2_000,
  /** Elapsed time of one call, because a call that blocks uses no CPU time. */
  callWaitMs: 5_000,
  /** CPU time of a stage, for every `seedsDefault` seeds. */
  stageCpuMs: 40_000,
  heapMb: 256,
  /** The whole process, which includes buffers outside the heap. */
  processMb: 512,
} as const
