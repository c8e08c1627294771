/**
 * The feature level that introduced each capability. Code asks `supports(cluster, 'rollouts')`, and never compares a level with a
 * number. Every peer has those up to `minimumLevel`, so only the store and the readers of backups ask about them.
 *
 * A released capability keeps its level: `apply` decides by it, and old logs must replay as before.
 */
export const capabilities = {
  /** Specs that the leader resolves for all managers. */
  serviceWrites: 2,
  /** Rejections that are stored without their message. */
  compactRejections: 2,

  /** Rollouts. */
  rollouts: 3,
  /** Locks, singletons and schedules, with their fencing tokens. */
  leases: 3,
  /** Events. */
  events: 3,
  /** Removing a large service in several steps. */
  gradualRemoval: 3,
  /** Timers that are independent of the leader's wall clock. */
  leaderTime: 3,

  /** `volume bind`, bound paths and volume data checks. */
  volumeMarks: 5,
  /** Tracking of good versions. */
  provenVersions: 5,
  /** The audit trail. */
  audit: 5,

  /** Ordering of concurrent deploys. */
  releaseFences: 6,
  /** History pruning at quotas. */
  quotaReclaim: 6,
  /** Probes of routed ports. */
  portChecks: 6,
  /** Settings that survive a rollback. */
  lastingChanges: 6,
  /** Reuse of slots that have data. */
  slotsWithData: 6,
  /** Volume sizes, `volumeBytes`, snapshot discovery and `--adopt`. */
  disks: 6,
  /** Cancellation, replacement, rate limits, stack traces and late completion in queues. */
  jobControl: 6,

  /** Stored reason codes. */
  reasonCodes: 7,
  /** Rejection of a `requestId` that is reused for a different request. */
  requestFingerprints: 7,
  /** Pending route switches. */
  servedRoutes: 7,
  /** Monitor periods that count only once a node has reported on them. */
  observedMonitoring: 7,
  /** Records of backups, pauses, full disks and images' VOLUME paths. */
  restorePoints: 7,

  /** `stack move`, and project files in backups. */
  stackNodes: 8,
  /** Pinned snapshots and backups. */
  pins: 8,
  /** `queue.promote`, announced stops of jobs and cron runs, and reservations and longer leases for blocking jobs. */
  handBack: 8,
  /** Reports of unobserved tasks. */
  unobservedTasks: 8,
  /** Tracking of superseded canaries. */
  formerCanaries: 8,
  /** True times in events after the leader's clock is corrected. */
  displayTimes: 8,

  /** Container reuse in Compose mode. */
  containerReuse: 9,
  /** Telling apart queue jobs that share an id, and counts of skipped job schedules. */
  queueJobIdentity: 9,
  /** Cancelled migrations that stay stopped. */
  cancelledRuns: 9,
  /** Rerunning a finished service after its rollback. */
  rerunAfterRollback: 9,
  /** One-off commands that exceed a quota. */
  commandSurge: 9,
  /** Keeping each volume's newest backup on record. */
  lastCopies: 9,

  /** Judging a release by the specs that were submitted. */
  submittedSpecs: 10,
  /** Stopping the members of clustered software one at a time. */
  memberGroups: 10,
  /** Restarts that keep the container of a routed service in Compose mode. */
  restartsInPlace: 10,
  /** The working directory of a failed process. */
  failedWorkingDirs: 10,
  /** Remembering the last backup with the project files of a stack that is down. */
  lastProjectFiles: 10,
  /** Remembering the last backup with the output of a backup command. */
  lastOutputs: 10,

  /** Votes that follow the running managers, and forgetting managers that stay away. */
  movingVotes: 11,
  /** A follower's term in the reads that it forwards. */
  readWitnesses: 11,
  /** Reports of work that outlasts its abort, and `duties.release`. */
  overrunClaims: 11,
  /** Locks with several holders. */
  lockSlots: 11,
  /** Tasks that get a route's ACME certificate as a file, and renewals that keep the id of its secret. */
  mountedCertificates: 11,
  /** Dead jobs stay unless their queue has `keepDead`. */
  lastingDeadJobs: 11,
  /** A node's proxy passes connections to a task that declares only the variable `PORT`. */
  envPorts: 11,
  /** Remembering the last backup of a database in an image's VOLUME. */
  databaseBackups: 11,
  /** Marks that record what the services of a release did. */
  releaseMarks: 11,
  /** A rollout's events name the version number that a retry has given to its tasks. */
  retryNumbers: 11,
  /** Records of the images that a deploy has built before its release. */
  unreleasedBuilds: 11,
  /** Fewer errors stored with a job, and refused commits of jobs, while the managers are short of memory. */
  shortJobErrors: 11,
  /** Completed jobs are evicted while the managers are short of memory. */
  memoryEviction: 11,
  /** The spec's field `group`. */
  declaredGroups: 11,
  /** Jobs that wait for jobs, and steps that save their work when they postpone their job. */
  jobFlows: 11,
  /** Groups of jobs take turns, and a retried job counts its attempts afresh. */
  jobTurns: 11,
  /** Queue workers that take jobs before they have a free slot. */
  jobPrefetch: 11,
  /** Compose files in backups. */
  composeFiles: 11,
  /** A rebuild keeps the data of surviving nodes. */
  survivingData: 11,
  /** Small writes of any kind share a call and a Raft command. */
  batchedWrites: 11,
  /** Counters that stop at a limit, for rate limits. */
  cappedCounts: 11,
} as const

export type Capability = keyof typeof capabilities

/** The feature level that introduced a capability, for declarations and messages. */
export function levelFor(capability: Capability): number {
  return capabilities[capability]
}

/**
 * True if the capability is available at the holder's feature level.
 * @param holder A level, such as a link's version, or something that has one: a cluster's record or status, a node's software,
 * or a backup's header. Without a level, it counts as the first.
 */
export function supports(holder: number | { readonly level?: number | undefined } | undefined, capability: Capability): boolean {
  const level = typeof holder === 'number' ? holder : (holder?.level ?? 1)
  return level >= levelFor(capability)
}

/** True for the level of release 0.1.0, which every release supports. */
export function isFirstLevel(level: number): boolean {
  return level === 1
}
