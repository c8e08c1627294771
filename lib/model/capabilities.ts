/**
 * What each feature level adds. Code asks `supports(cluster, 'rollouts')` and never compares a level with a number. The upgrade
 * guide's table is generated from the descriptions, so write them for users.
 *
 * A released capability keeps its level: `apply` decides by it, and old logs must replay as before.
 */

interface CapabilityRow {
  readonly level: number
  /** A noun phrase in Markdown, without semicolons. */
  readonly description: string
}

export const capabilities = {
  serviceRestarts: { level: 2, description: '`services.restart`, and new attempts for services that exhausted theirs' },
  serviceWrites: { level: 2, description: 'specs that the leader resolves for all managers' },
  compactRejections: { level: 2, description: 'rejections that are stored without their message' },
  placementByRelease: { level: 2, description: 'placing a task only on nodes whose release can run it' },
  taskTemplates: { level: 2, description: "templates in a task's environment" },
  healthData: { level: 2, description: "health data in a node's reports" },

  containers: { level: 3, description: 'containers, ports, routes, health checks, global services and jobs' },
  rollouts: { level: 3, description: 'rollouts' },
  registryCredentials: { level: 3, description: 'registry credentials' },
  timedDrains: { level: 3, description: 'timed drains' },
  leases: { level: 3, description: 'locks, singletons and schedules, with their fencing tokens' },
  keyExpiry: { level: 3, description: 'key expiry, transaction checks and counters' },
  ensure: { level: 3, description: '`services.ensure`' },
  events: { level: 3, description: 'events' },
  exec: { level: 3, description: 'commands in running tasks, and their statistics' },
  gradualRemoval: { level: 3, description: 'removing a large service in several steps' },
  leaderTime: { level: 3, description: "timers that are independent of the leader's wall clock" },
  platformTemplates: { level: 3, description: "templates of a node's platform" },

  stateMachines: { level: 4, description: '[state machines](state-machines.md)' },

  volumeMarks: { level: 5, description: '`volume bind`, bound paths and volume data checks' },
  processMounts: { level: 5, description: 'mounts without an image' },
  engineExtras: { level: 5, description: 'tmpfs options and CDI devices' },
  jobRuns: { level: 5, description: 'job history, and records of skipped schedules' },
  provenVersions: { level: 5, description: 'tracking of good versions' },
  machineDigests: { level: 5, description: 'state machine versions and digests' },
  namespaces: { level: 5, description: 'namespaces, access keys and priorities' },
  audit: { level: 5, description: 'the audit trail' },
  releases: { level: 5, description: 'stack history' },
  blobs: { level: 5, description: 'stored images' },
  uploadedFiles: { level: 5, description: 'uploaded files' },
  volumeTransfers: { level: 5, description: 'volume moves and snapshots' },
  queues: { level: 5, description: 'queues' },
  retainedLogs: { level: 5, description: 'log search and access logs' },
  driverAbilities: { level: 5, description: "drivers' `abilities`, and the Kubernetes driver" },
  serviceSummaries: { level: 5, description: 'notes on services in `skein status`' },
  objectNotes: { level: 5, description: 'service changes through the Docker API' },
  routeOptions: { level: 5, description: 'route options' },
  routeTakeover: { level: 5, description: '`takeFrom`' },
  acmeWildcards: { level: 5, description: 'wildcard certificates through ACME' },
  taskAddresses: { level: 5, description: '`tasks.addresses`' },
  execSettings: { level: 5, description: '`env`, `workingDir` and `user` for commands in tasks' },
  delayedStarts: { level: 5, description: 'reports of why a task has not started' },
  autoscaling: { level: 5, description: 'autoscaling' },
  wakeOnRequest: { level: 5, description: 'waking a service that is scaled to zero' },
  shortages: { level: 5, description: 'records of services that lack nodes' },
  rebalancing: { level: 5, description: 'rebalancing' },
  webhooks: { level: 5, description: 'webhooks for problems' },
  hostChecks: { level: 5, description: 'host checks' },
  bootstrapFields: { level: 5, description: 'a stored `expect`, and fencing tokens that outlast a cluster in memory' },
  demotionOnStop: { level: 5, description: 'demotion of managers that stop' },

  routeRateLimits: { level: 6, description: "a route's `rateLimit`" },
  restoreSafeguards: { level: 6, description: 'undoing restores' },
  transferOmissions: { level: 6, description: 'warnings about omitted ACLs' },
  driverWarnings: { level: 6, description: 'warnings about probes that cannot run' },
  releaseFences: { level: 6, description: 'ordering of concurrent deploys' },
  purges: { level: 6, description: 'purges' },
  quotaReclaim: { level: 6, description: 'history pruning at quotas' },
  portChecks: { level: 6, description: 'probes of routed ports' },
  lastingChanges: { level: 6, description: 'settings that survive a rollback' },
  parkedSlots: { level: 6, description: 'autoscaled replicas that return to their nodes' },
  idleWorkers: { level: 6, description: 'stopping idle workers first' },
  slotsWithData: { level: 6, description: 'reuse of slots that have data' },
  disks: { level: 6, description: 'volume sizes, `volumeBytes`, snapshot discovery and `--adopt`' },
  offSiteBackups: { level: 6, description: 'off-site backups and rebuilds' },
  jobControl: { level: 6, description: 'cancellation, replacement, rate limits, stack traces and late completion in queues' },
  logHead: { level: 6, description: '`--head` for logs' },
  dials: { level: 6, description: 'connection tests between nodes, and tunnels from behind NAT' },
  sealedBatches: { level: 6, description: 'log entries that are encrypted in batches' },

  reasonCodes: { level: 7, description: 'stored reason codes' },
  requestFingerprints: { level: 7, description: 'rejection of a `requestId` that is reused for a different request' },
  submittedReleases: { level: 7, description: 'deploys that the leader completes, and `stack follow`' },
  servedRoutes: { level: 7, description: 'pending route switches' },
  assets: { level: 7, description: '`assets`' },
  jobRestoration: { level: 7, description: '`skipOnRollback`, and jobs in rollbacks' },
  observedMonitoring: { level: 7, description: 'monitor periods that count only once a node has reported on them' },
  earlyResignation: { level: 7, description: 'managers that give up their vote early' },
  failoverEvents: { level: 7, description: 'events for failovers' },
  // An older node archives a vanishing file as zeros, recognises no database, and cannot kill a command.
  backupModes: { level: 7, description: 'backup modes' },
  backupsWithoutPruning: { level: 7, description: 'backup schedules that delete no backups' },
  compressedBackups: { level: 7, description: 'compressed off-site backups' },
  restorePoints: { level: 7, description: "records of backups, pauses, full disks and images' VOLUME paths" },
  // An older node ignores the folder of a host directory, and would report the directory itself.
  databaseFolders: { level: 7, description: 'finding databases in subdirectories' },
  composeMode: { level: 7, description: "Compose mode, `reportOnly` health checks and an engine's external networks" },
  shutdownDrains: { level: 7, description: 'drains at shutdown' },
  namespaceLogs: { level: 7, description: 'deleting the logs of removed namespaces' },
  acmeSwitch: { level: 7, description: 'keeping the old certificate during a switch to ACME' },

  slotVolumes: { level: 8, description: "bindings of images' VOLUMEs and anonymous volumes, retired volumes and `volumes.plan`" },
  acceptedWriters: { level: 8, description: 'accepting other programs that write to a volume' },
  stackNodes: { level: 8, description: '`stack move`, and project files in backups' },
  // An older leader would delete them.
  pins: { level: 8, description: 'pinned snapshots and backups' },
  localSnapshots: { level: 8, description: 'scheduled snapshots on a single server' },
  pipefailWarnings: { level: 8, description: 'warnings about backup scripts without `pipefail`' },
  handBack: {
    level: 8,
    description: '`queue.promote`, announced stops of jobs and cron runs, and reservations and longer leases for blocking jobs',
  },
  jobSchedules: { level: 8, description: 'job schedules, progress, logs and events' },
  putRuns: { level: 8, description: 'faster gathered puts and job starts' },
  cache: { level: 8, description: 'the cache' },
  largeMessages: { level: 8, description: 'topic messages over 64 KiB' },
  migrationSteps: { level: 8, description: 'migrations as steps of a release' },
  preDeployOutput: { level: 8, description: 'the stored output of a pre-deploy task' },
  releaseResults: { level: 8, description: 'warnings and error codes in the history' },
  unobservedTasks: { level: 8, description: 'reports of unobserved tasks' },
  absentCanaries: { level: 8, description: 'the reason why a canary waits' },
  formerCanaries: { level: 8, description: 'tracking of superseded canaries' },
  confirmedRoutes: { level: 8, description: 'confirmed routes' },
  upstreamOptions: { level: 8, description: 'the route options `preferLocal` and `http2`' },
  stoppedServices: { level: 8, description: 'stopped services' },
  attachedCommands: { level: 8, description: 'one-off commands with input or a terminal, `stacks.run`, and copying files' },
  retainedServices: {
    level: 8,
    description: "`skein compose`, deploys of selected services, `stacks.pull`, `stacks.build`, and removing a stack's volumes",
  },
  blockMetadata: { level: 8, description: '`blockMetadata`' },
  creationTimes: { level: 8, description: 'telling tasks apart after a manager is restored from a VM snapshot' },
  displayTimes: { level: 8, description: "true times in events after the leader's clock is corrected" },

  routedNetworks: { level: 9, description: 'routed networks' },
  containerReuse: { level: 9, description: 'container reuse in Compose mode' },
  containerLists: { level: 9, description: "listing a service's containers" },
  setAsideContainers: { level: 9, description: 'reports of containers that were set aside' },
  topicHandover: { level: 9, description: 'handover of topic messages and queue events by a stopping leader' },
  queueJobIdentity: { level: 9, description: 'telling apart queue jobs that share an id, and counts of skipped job schedules' },
  builtImages: { level: 9, description: 'reuse of the last good image after a failed release' },
  cancelledRuns: { level: 9, description: 'cancelled migrations that stay stopped' },
  rerunAfterRollback: { level: 9, description: 'rerunning a finished service after its rollback' },
  trialSlots: { level: 9, description: 'trying a new version in the same slots until it passes' },
  longRestartDelays: { level: 9, description: 'restart delays above 24 hours' },
  commandSurge: { level: 9, description: 'one-off commands that exceed a quota' },
  lastCopies: { level: 9, description: "keeping each volume's newest backup on record" },
  stalledDisks: { level: 9, description: 'marking nodes whose disk hangs' },
  tokenTimes: { level: 9, description: 'the time of the last rotation of a join token' },
  droppedVolumeChecks: { level: 9, description: "workers that keep an update from dropping a database's VOLUME" },
  submittedSpecs: { level: 10, description: 'judging a release by the specs that were submitted' },
  releaseMessages: { level: 10, description: 'the message of a release' },
  memberGroups: { level: 10, description: 'stopping the members of clustered software one at a time' },
  lastWork: { level: 10, description: "keeping the quorum for an app's last work" },
  postponedJobs: { level: 10, description: 'putting a job off' },
  conditionalRestarts: { level: 10, description: 'a restart with `ifVersion`' },
  routedMtus: { level: 10, description: 'deriving, probing and changing the MTU of a routed network' },
  undoneBuilds: { level: 10, description: 'rollbacks that outlast any number of deploys without a build' },
  restartsInPlace: { level: 10, description: 'restarts that keep the container of a routed service in Compose mode' },
  containerSignals: { level: 10, description: '`skein compose kill` and `top`' },
  failedWorkingDirs: { level: 10, description: 'the working directory of a failed process' },
  unnamedVolumes: { level: 10, description: "warnings about data in Docker Compose's unnamed volumes" },
  lastProjectFiles: { level: 10, description: 'remembering the last backup with the project files of a stack that is down' },
  lastOutputs: { level: 10, description: 'remembering the last backup with the output of a backup command' },
} as const satisfies Record<string, CapabilityRow>

export type Capability = keyof typeof capabilities

/** The feature level that introduced a capability, for declarations and messages. */
export function levelFor(capability: Capability): number {
  return capabilities[capability].level
}

/**
 * True if the capability is available at the holder's feature level. For a node, use `nodeSupports`.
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
