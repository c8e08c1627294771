/**
 * skein: Node processes form a cluster, replicate what should run, and keep it running.
 *
 * This file and the subpaths in package.json are the whole public API. Importing has no side effects.
 * @module
 */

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
} from './api/duty-types.js'
export type { ClusterEvent, EventOptions } from './api/event-types.js'
export type { Hold, PathStep, RouteCertificate, UrlWhy } from './api/http-control.js'
export type {
  BuildOptions,
  BuildSpec,
  BuiltImage,
  HostReport,
  Images,
  LoginSpec,
  Registries,
  Registry,
  Volume,
  VolumeCopy,
  Volumes,
} from './api/image-types.js'
export type {
  BackupOptions,
  Call,
  Change,
  Cluster,
  Config,
  ConfigSpec,
  Configs,
  ConfigWithData,
  Endpoint,
  EndpointChange,
  EndpointFilter,
  Endpoints,
  Filter,
  Followed,
  FollowOptions,
  Goal,
  KeyObject,
  Kind,
  List,
  LogLine,
  Meta,
  Network,
  NetworkSpec,
  Networks,
  Node,
  NodeLoad,
  Nodes,
  PayloadSpec,
  Progress,
  ReplaceOptions,
  Secret,
  SecretSpec,
  Secrets,
  Service,
  Services,
  Status,
  Task,
  TaskRest,
  Tasks,
  Version,
  WaitingCall,
  WatchOptions,
  Why,
} from './api/index.js'
export type { JobEvent, JobExit, JobRun, JobRunOptions, JobSpec, JobStatus, Jobs, PastRun } from './api/job-types.js'
export type { KeyChange, KeyCheck, KeyEntry, KeyLifetime, KeyList, KeyReading, KeyWrite, KV } from './api/kv-types.js'
export type {
  Codec,
  CopyFault,
  MachineInfo,
  Machines,
  ReadOptions,
  Replicated,
  Replication,
  StateMachine,
} from './api/machine-types.js'
export type { DrainCall, Rollout, ServiceVersion } from './api/rollout-types.js'
export type { SubscribeOptions, Subscription, Topics } from './api/topics/types.js'
export { type ErrorCode, type ErrorDetail, isSkeinError, type Logger, SkeinError } from './base/index.js'
export {
  type Assigned,
  type DockerDriverOptions,
  dockerDriver,
  inlineDriver,
  type LogOptions,
  processDriver,
  type RuntimeDriver,
  type Unit,
  type UnitEnd,
  type UnitLogLine,
} from './drivers/index.js'
export type { HealthCheck } from './model/health.js'
export type { AcmeOptions, Route } from './model/http-route.js'
export type { Schedule, ServiceMode } from './model/mode.js'
export type { BindMount, Mount, TmpfsMount, VolumeMount } from './model/mount.js'
export type { Dependency, PreDeploy } from './model/order.js'
export type { Port, ResolvedPort } from './model/port.js'
export type { AvailabilityBudget, RollbackPolicy, UpdatePolicy } from './model/rollout-policy.js'
export type { ConfigUse, Placement, RestartPolicy, SecretUse, ServiceSpec, TaskTemplate } from './model/service.js'
export type { FieldChange, PlannedStep, ServicePlan } from './model/service-plan.js'
export {
  type Client,
  connect,
  createPeer,
  type Dashboard,
  type Metrics,
  type Peer,
  type PeerEvents,
  type PeerOptions,
  type RestoredCluster,
  type RestoreOptions,
  restoreBackup,
  writeBackup,
} from './peer/index.js'
export { makeFoundingToken } from './security/index.js'
