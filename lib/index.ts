/**
 * skein: Node processes form a cluster, replicate what should run, and keep it running.
 *
 * This file and the subpaths in package.json are the whole public API. Importing has no side effects.
 * @module
 */

export { type ErrorCode, type ErrorDetail, isSkeinError, type Logger, SkeinError } from './base/index.js'
export { writeBackup } from './features/backup/backup-file.js'
export type { KeyRole } from './model/access-key.js'
export type { Autoscale, AutoscaleMetric, AutoscaleQueue, ScalingObstacle } from './model/autoscale.js'
export type { CanaryPolicy, RequestCount, VersionCounts } from './model/canary.js'
export type { DashboardOptions } from './model/dashboard-options.js'
export type { HealthCheck, ReadyCheck } from './model/health.js'
export type { AcmeOptions, Route } from './model/http-route.js'
export type { Schedule, ServiceMode } from './model/mode.js'
export type { BindMount, FilesMount, Mount, TmpfsMount, VolumeMount } from './model/mount.js'
export type { NamespaceSettings, ResourceDefaults, SettingsChange } from './model/namespace-settings.js'
export type { Dependency, PreDeploy } from './model/order.js'
export type { Port, ResolvedPort } from './model/port.js'
export type { Quota, QuotaUse } from './model/quota.js'
export type { PlannedMove, Rebalance, RebalancePlan } from './model/rebalance.js'
export type { AvailabilityBudget, RollbackPolicy, UpdatePolicy } from './model/rollout-policy.js'
export type {
  BasicAuth,
  Compression,
  ForwardAuth,
  RateLimit,
  RouteCors,
  RouteOptions,
  RouteTimeouts,
  StickyCookie,
} from './model/route-options.js'
export type { ConfigUse, Placement, RestartPolicy, SecretUse, ServiceSpec, TaskTemplate } from './model/service.js'
export type { DrainedService, FieldChange, PlannedStep, ServicePlan } from './model/service-plan.js'
export type { Shortage } from './model/shortage.js'
export type { SettingGroup } from './model/tenant.js'
export type { RestoreLeg, TransferKind, TransferPhase } from './model/transfer.js'
export type { VolumeBackup } from './model/volume-backup.js'
export {
  type ConnectOptions,
  connect,
  createPeer,
  type Dashboard,
  type Metrics,
  type Peer,
  type PeerEvents,
  type PeerOptions,
  type ServedDashboard,
  serveDashboard,
} from './peer/index.js'
export { type RestoredCluster, type RestoreOptions, restoreBackup } from './peer/offline/index.js'
export type { AccessKey, AccessKeySpec, AccessKeys, NewAccessKey } from './protocol/contract/access.js'
export type { AuditEntry } from './protocol/contract/audit.js'
export type { Authority, CertificateAuthority, Tokens } from './protocol/contract/authority.js'
export type { BackupOptions } from './protocol/contract/backup.js'
export type { Blobs, PutBlobOptions, SentBlob, TransferOptions } from './protocol/contract/blobs.js'
export type { Call, WaitingCall } from './protocol/contract/call.js'
export type { Client, Cluster } from './protocol/contract/cluster.js'
export type { Diagnosis, DoctorOptions, Finding } from './protocol/contract/doctor.js'
export type { ClusterEvent, EventOptions } from './protocol/contract/events.js'
export type { BuildOptions, BuildSpec, BuiltImage, Images, LoginSpec, Registries, Registry } from './protocol/contract/images.js'
export type { JobEvent, JobExit, JobRun, JobRunOptions, JobSpec, Jobs } from './protocol/contract/jobs.js'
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
} from './protocol/contract/kv.js'
export type {
  Claimant,
  CronOptions,
  Duties,
  Duty,
  DutyRun,
  LeaseOptions,
  Lock,
  LockOptions,
  Locks,
  Registration,
  ScheduledTurn,
  Turn,
} from './protocol/contract/leases.js'
export type { Level, LevelStatus } from './protocol/contract/level.js'
export type { LogLine, LogSearchOptions } from './protocol/contract/logs.js'
export type {
  Codec,
  CopyFault,
  MachineInfo,
  MachineMaker,
  Machines,
  ReadOptions,
  Replicated,
  Replication,
  StateMachine,
} from './protocol/contract/machines.js'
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
  Network,
  NetworkSpec,
  Networks,
} from './protocol/contract/networks.js'
export type { DrainCall, HostReport, Node, NodeLoad, Nodes } from './protocol/contract/nodes.js'
export type { Filter, List, Meta, Version } from './protocol/contract/objects.js'
export type {
  Config,
  ConfigSpec,
  Configs,
  ConfigWithData,
  PayloadSpec,
  Secret,
  SecretSpec,
  Secrets,
} from './protocol/contract/payloads.js'
export type { Problem, ProblemList, Webhook, WebhookSpec, Webhooks } from './protocol/contract/problems.js'
export type {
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
} from './protocol/contract/queues.js'
export type { StackChange, StackRelease } from './protocol/contract/releases.js'
export type { ServiceVersion } from './protocol/contract/rollouts.js'
export type { Certificate, Certificates, Hold, PathStep, RouteCertificate, UrlWhy } from './protocol/contract/routes.js'
export type { Canary, JobStatus, PastRun, Rollout, Scaling, Service } from './protocol/contract/service-state.js'
export type {
  ReplaceOptions,
  SendOptions,
  SendProgress,
  ServiceLogOptions,
  ServiceRunOptions,
  Services,
} from './protocol/contract/services.js'
export type {
  DeployOptions,
  DeployResult,
  PlannedFiles,
  PlanOptions,
  RemovedStack,
  RemoveStackOptions,
  RollbackPlanOptions,
  StackDetails,
  StackDiff,
  StackEvent,
  StackFromFiles,
  StackFromText,
  StackNotes,
  StackPlan,
  StackRollbackOptions,
  StackSource,
  StackSummary,
  Stacks,
} from './protocol/contract/stacks.js'
export type { Status } from './protocol/contract/status.js'
export type { PushOptions, StoredImage } from './protocol/contract/stored-images.js'
export type { Task, TaskAddresses, Tasks, Why } from './protocol/contract/tasks.js'
export type { SubscribeOptions, Subscription, Topics } from './protocol/contract/topics.js'
export type {
  ExportCall,
  ImportCall,
  RestoreCall,
  SpareCopy,
  TransferCall,
  VolumeTransfer,
  VolumeTransfers,
} from './protocol/contract/transfers.js'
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
} from './protocol/contract/usage.js'
export type { Volume, VolumeCopy, Volumes } from './protocol/contract/volumes.js'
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
  Followed,
  FollowOptions,
  Goal,
  KeyObject,
  Kind,
  Progress,
  TaskRest,
  WatchOptions,
} from './protocol/contract/watch.js'
export { makeFoundingToken } from './protocol/security/index.js'
export {
  type Assigned,
  type DockerDriverOptions,
  type DriverAbility,
  dockerDriver,
  inlineDriver,
  type LogOptions,
  processDriver,
  type RuntimeDriver,
  type Unit,
  type UnitEnd,
  type UnitLogLine,
} from './runtime/drivers/index.js'
