/**
 * skein is Docker Swarm as a library: Node processes form a cluster, replicate the desired state, and keep services running.
 * Start with `createPeer`, which makes this process a node, or `connect`, which returns a client of an existing cluster.
 *
 * These exports and those of the files in entries/ are the whole public API. Importing has no side effects.
 * @module
 */

export {
  type ConfChangeReason,
  type ErrorCode,
  type ErrorDetail,
  isSkeinError,
  type OtherClusterReason,
  type PortInUseReason,
  type PreconditionReason,
  SkeinError,
} from './base/errors.js'
export type { Logger } from './base/logger.js'
export type { AnySnapshot, SnapshotChunks } from './base/machines/snapshot-chunks.js'
export { writeBackup } from './features/backup/backup-file.js'
export { listBackups, verifyBackup } from './features/backup/stored-runs.js'
export { openBackup } from './features/rebuild/open-backup.js'
export type { DashboardOptions } from './model/dashboard-options.js'
export type { BackupMode, MountBackup } from './model/data/backup-mode.js'
export type { DataFate, DataOperation, Fate } from './model/data/fates.js'
export type { LocalImage } from './model/data/image.js'
export type { BuildSettings } from './model/data/image-build.js'
export type { BindMount, FilesMount, Mount, TmpfsMount, VolumeMount } from './model/data/mount.js'
export type { Retention, S3Access } from './model/data/off-site.js'
export type { FileAccess } from './model/data/payload.js'
export type { RestorePoint } from './model/data/restore-point.js'
export type { PlaceKind } from './model/data/storage-locations.js'
export type { RestoreLeg, TransferKind, TransferPhase } from './model/data/transfer.js'
export type { UnnamedVolume } from './model/data/unnamed-volume.js'
export type { VolumeBackup } from './model/data/volume-backup.js'
export type { EventKind } from './model/event.js'
export type { LevelObstacle } from './model/level.js'
export type { DriverAbility } from './model/nodes/driver-abilities.js'
export type { HostProblem } from './model/nodes/host-problem.js'
export type { LimitController } from './model/nodes/limit-controllers.js'
export type { Availability, NodeDescription, NodeRole, NodeState, Software } from './model/nodes/node.js'
export type { FindingReason, NodeFindingCode } from './model/reasons/finding.js'
export type { HostReason } from './model/reasons/host.js'
export type { NodeReason, NodeReasonCode } from './model/reasons/node.js'
export type { PathStepReason } from './model/reasons/path-step.js'
export type { RebalanceReason } from './model/reasons/service.js'
export type { PlacementObstacle, TaskReason } from './model/reasons/task.js'
export type { TransferReason } from './model/reasons/transfer.js'
export type { ServiceRef } from './model/service-ref.js'
export type { Autoscale, AutoscaleMetric, AutoscaleQueue, ScalingObstacle } from './model/spec/autoscale.js'
export type { ContainerSettings } from './model/spec/container.js'
export type { HealthCheck, ReadyCheck } from './model/spec/health.js'
export type { JobSize, Schedule, ServiceMode } from './model/spec/mode.js'
export type { Dependency, PreDeploy } from './model/spec/order.js'
export type { Resources } from './model/spec/resources.js'
export type {
  CertificateUse,
  ConfigUse,
  Placement,
  RestartPolicy,
  SecretUse,
  ServiceSpec,
  TaskTemplate,
} from './model/spec/service.js'
export type { ReleaseOutcome } from './model/stacks/release.js'
export type { ComposeDifference, StackMode } from './model/stacks/stack-mode.js'
export type { CanaryPolicy, RequestCount, VersionCounts } from './model/tasks/canary.js'
export type { ContainerProcesses, EngineContainer, SignalledContainer } from './model/tasks/engine-container.js'
export type { RunState } from './model/tasks/job-run.js'
export type { PlannedMove, Rebalance, RebalancePlan } from './model/tasks/rebalance.js'
export type { RolloutPhase } from './model/tasks/rollout.js'
export type { AvailabilityBudget, RollbackPolicy, UpdateOrder, UpdatePolicy } from './model/tasks/rollout-policy.js'
export type { DrainedService, DrainRefusal, FieldChange, PlannedStep, ServicePlan, Unplaced } from './model/tasks/service-plan.js'
export type { Shortage } from './model/tasks/shortage.js'
export type { DesiredState, TaskState } from './model/tasks/task.js'
export type { LogOptions, PathStat, UnitLogLine } from './model/tasks/task-io.js'
export type { KeyRole } from './model/tenants/access-key.js'
export type { NamespaceSettings, ResourceDefaults, SettingsChange } from './model/tenants/namespace-settings.js'
export type { Quota, QuotaUse } from './model/tenants/quota.js'
export type { SettingGroup } from './model/tenants/tenant.js'
export type { AcmeOptions, Route } from './model/traffic/http-route.js'
export type { EngineNetwork } from './model/traffic/network.js'
export type { Balance, Port, Protocol, ResolvedPort } from './model/traffic/port.js'
export type {
  BasicAuth,
  Compression,
  ForwardAuth,
  RateLimit,
  RouteCors,
  RouteOptions,
  RouteTimeouts,
  StickyCookie,
} from './model/traffic/route-options.js'
export type { WarningCode, WarningListener, WarningOptions } from './model/warning.js'
export type { ClientOptions } from './peer/client/connect.js'
export { type ConnectOptions, connect } from './peer/connect.js'
export { createPeer } from './peer/create-peer.js'
export {
  type DashboardAccess,
  type DashboardHandler,
  type DashboardHandlerOptions,
  dashboardHandler,
} from './peer/dashboard-handler.js'
export {
  type RestoredCluster,
  type RestoreOptions,
  type RestoreRunOptions,
  restoreBackup,
  restoreRun,
} from './peer/offline/index.js'
export type { PeerOptions } from './peer/options.js'
export { queueMetrics } from './peer/queue-metrics.js'
export { type ServedDashboard, serveDashboard } from './peer/serve-dashboard.js'
export type { LeaveOptions, StopOptions } from './peer/stopping/stop-options.js'
export type { ThreadOptions } from './peer/thread-options.js'
export type { Dashboard, Metrics, Peer, PeerEvents } from './peer/types.js'
export type { AccessKey, AccessKeySpec, AccessKeys, NewAccessKey } from './protocol/contract/access.js'
export type { CacheSettings, CacheStatus, Caches, CacheUsage } from './protocol/contract/apps/cache.js'
export type { LinkedJobs } from './protocol/contract/apps/job-flows.js'
export type { QueueSchedule, QueueScheduleFilter, QueueSchedulePage } from './protocol/contract/apps/job-schedules.js'
export type {
  KeyChange,
  KeyCheck,
  KeyEntry,
  KeyLifetime,
  KeyList,
  KeyListOptions,
  KeyReading,
  KeyWrite,
  KV,
} from './protocol/contract/apps/kv.js'
export type {
  Claimant,
  Coordination,
  CronOptions,
  CronRegistration,
  Duties,
  Duty,
  DutyRun,
  LeaseOptions,
  Lock,
  LockOptions,
  Locks,
  OnStop,
  Registration,
  ScheduledTurn,
  Turn,
} from './protocol/contract/apps/leases.js'
export type {
  AnyMachine,
  Codec,
  CopyFault,
  MachineInfo,
  MachineMaker,
  Machines,
  ReadOptions,
  Replicated,
  Replication,
  StateMachine,
} from './protocol/contract/apps/machines.js'
export type {
  QueueEvent,
  QueueJob,
  QueueJobError,
  QueueJobFilter,
  QueueJobPage,
  QueueJobState,
  QueueJobSummary,
  QueuePurge,
  QueueSettings,
  QueueStatus,
  Queues,
  QueueTotals,
} from './protocol/contract/apps/queues.js'
export type { SubscribeOptions, Subscription, Topics } from './protocol/contract/apps/topics.js'
export type { Authority, CertificateAuthority, Tokens } from './protocol/contract/authority.js'
export type { Call, WaitingCall, WarningCall } from './protocol/contract/call.js'
export type { Client, Cluster } from './protocol/contract/cluster.js'
export type { BackupOptions } from './protocol/contract/data/backup.js'
export type { BackupFile, BackupPath, BackupVolume, FetchedFiles, OpenBackup } from './protocol/contract/data/backup-files.js'
export type { Blobs, PutBlobOptions, SentBlob, TransferOptions } from './protocol/contract/data/blobs.js'
export type {
  BuildOptions,
  BuildSpec,
  BuiltImage,
  Images,
  LoginSpec,
  Registries,
  Registry,
} from './protocol/contract/data/images.js'
export type {
  BackupEvent,
  BackupPlan,
  BackupRun,
  BackupRunOptions,
  BackupSchedule,
  BackupScheduleSpec,
  BackupStatus,
  Backups,
  BackupTarget,
  LeftOut,
  RunSource,
  SealedTarget,
  StoredRun,
} from './protocol/contract/data/off-site.js'
export type {
  Config,
  ConfigSpec,
  Configs,
  ConfigWithData,
  PayloadSpec,
  Secret,
  SecretSpec,
  Secrets,
} from './protocol/contract/data/payloads.js'
export type {
  RebuildEvent,
  RebuildPlan,
  RebuildStatus,
  Rebuilds,
  RestoreVolumeOptions,
  RestoreVolumesOptions,
  StackPlacement,
  VolumePlacement,
} from './protocol/contract/data/rebuild.js'
export type { StackMove, StackMoveOptions } from './protocol/contract/data/stack-moves.js'
export type { PushOptions, StoredImage } from './protocol/contract/data/stored-images.js'
export type {
  ExportCall,
  ImportCall,
  RestoreCall,
  SpareCopy,
  TransferCall,
  VolumeTransfer,
  VolumeTransfers,
} from './protocol/contract/data/transfers.js'
export type { DataPlanCall, Volume, VolumeCopy, Volumes } from './protocol/contract/data/volumes.js'
export type { AuditEntry } from './protocol/contract/insight/audit.js'
export type { BugReport, BugReportOptions } from './protocol/contract/insight/bug-report.js'
export type { Check, Diagnosis, DoctorOptions, Finding } from './protocol/contract/insight/doctor.js'
export type { ClusterEvent, EventOptions } from './protocol/contract/insight/events.js'
export type { LogLine, LogSearchOptions } from './protocol/contract/insight/logs.js'
export type { Problem, ProblemList, Webhook, WebhookSpec, Webhooks } from './protocol/contract/insight/problems.js'
export type { StackLogLine, StackLogOptions } from './protocol/contract/insight/stack-logs.js'
export type {
  ClusterUsage,
  GaugeUsage,
  HostUsage,
  LiveUsage,
  NodeUsage,
  ServiceUsage,
  TaskUsage,
  TaskUsageList,
  Usage,
  UsageFigures,
  UsageHistory,
  UsagePoint,
} from './protocol/contract/insight/usage.js'
export type {
  JobEvent,
  JobExit,
  JobRun,
  JobRunOptions,
  JobSpec,
  JobStreams,
  Jobs,
  StackRunSettings,
} from './protocol/contract/jobs.js'
export type { Level, LevelStatus } from './protocol/contract/level.js'
export type {
  CheckedChange,
  ClosedSetting,
  EarlierData,
  Namespace,
  NamespaceChange,
  NamespaceContent,
  NamespaceDetail,
  NamespaceSpec,
  Namespaces,
  PurgeOptions,
  SizedPayload,
} from './protocol/contract/namespaces.js'
export type {
  Endpoint,
  EndpointChange,
  EndpointFilter,
  Endpoints,
  FetchDispatcher,
  Network,
  NetworkRouting,
  NetworkSpec,
  Networks,
} from './protocol/contract/networks.js'
export type { DrainCall, HostReport, Node, NodeLoad, Nodes } from './protocol/contract/nodes.js'
export type { Filter, List, Meta, Version } from './protocol/contract/objects.js'
export type { StackChange, StackRelease } from './protocol/contract/releases.js'
export type { ServiceVersion } from './protocol/contract/rollouts.js'
export type { Certificate, Certificates, Hold, PathStep, RouteCertificate, UrlWhy } from './protocol/contract/routes.js'
export type { Canary, JobStatus, PastRun, Rollout, Scaling, Service } from './protocol/contract/service-state.js'
export type {
  ReplaceOptions,
  RestartOptions,
  SendOptions,
  SendProgress,
  ServiceLogOptions,
  ServiceRunOptions,
  Services,
} from './protocol/contract/services.js'
export type {
  DeployOptions,
  DeployResult,
  FollowReleaseOptions,
  PlannedFiles,
  PlannedRestart,
  PlanOptions,
  PreparedImage,
  RemovedStack,
  RemoveStackOptions,
  RollbackPlanOptions,
  StackBuildOptions,
  StackDetails,
  StackDiff,
  StackEvent,
  StackFromFiles,
  StackFromText,
  StackNotes,
  StackPlan,
  StackPullOptions,
  StackRollbackOptions,
  StackRunOptions,
  StackServicesOptions,
  StackServicesResult,
  StackSource,
  StackSummary,
  Stacks,
} from './protocol/contract/stacks.js'
export type { Status } from './protocol/contract/status.js'
export type { Task, TaskAddresses, TaskContainer, TaskExecOptions, Tasks, Why } from './protocol/contract/tasks.js'
export type {
  GoalOutcome,
  LongCall,
  NamedGoal,
  Remark,
  ServiceOutcome,
  ServiceWaitEvent,
  ServiceWaitOptions,
  WaitEvent,
} from './protocol/contract/waiting.js'
export type {
  Change,
  ChangeOf,
  Followed,
  FollowOptions,
  Goal,
  KeyObject,
  Kind,
  Progress,
  TaskRest,
  WatchedObjects,
  WatchOptions,
} from './protocol/contract/watch.js'
export { makeFoundingToken } from './protocol/security/index.js'
export { dockerDriver } from './runtime/drivers/docker/create-driver.js'
export type { DockerDriverOptions } from './runtime/drivers/docker/options.js'
export type { Assigned, RuntimeDriver, Unit, UnitEnd } from './runtime/drivers/driver.js'
export { inlineDriver } from './runtime/drivers/inline/inline-driver.js'
export type { MinimalDriver, MinimalUnit } from './runtime/drivers/minimal-driver.js'
export { processDriver } from './runtime/drivers/process/process-driver.js'
