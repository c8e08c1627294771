/** The most that one namespace may use of each thing. The defaults are in docs/reference/limits.md. */
export interface Quota {
  /** CPUs that all tasks reserve, such as 2.5. */
  readonly cpus?: number
  /** Memory that all tasks reserve. */
  readonly memoryBytes?: number
  /** The CPU limits of all tasks together. */
  readonly limitCpus?: number
  /** The memory limits of all tasks together. */
  readonly limitMemoryBytes?: number
  /** Tasks that the services ask for at once. */
  readonly tasks?: number
  /** Services, including jobs. */
  readonly services?: number
  /** The sizes of the services' specs, each counted once for every task. */
  readonly specBytes?: number
  /** HTTP routes of all services. */
  readonly routes?: number
  /** Ports of all services, published or not. */
  readonly ports?: number
  /** Networks other than `default`. */
  readonly networks?: number
  /** Routed networks. Each takes a subnet of the cluster's pool. Default 0. */
  readonly routedNetworks?: number
  /** Volumes and paths that are bound to a node. */
  readonly volumes?: number
  /** The measured data in all volumes. Above it, the services whose volumes grow are stopped. */
  readonly volumeBytes?: number
  /** Orders of ACME certificates within three hours, failed ones too. */
  readonly acmeOrders?: number
  /** Access keys, including expired ones. */
  readonly accessKeys?: number
  /** The number of secrets. */
  readonly secrets?: number
  /** The encrypted values and the labels of all secrets. */
  readonly secretBytes?: number
  /** The number of configs. */
  readonly configs?: number
  /** The data and the labels of all configs. */
  readonly configBytes?: number
  /** The number of volume snapshots and other spare copies of volumes. */
  readonly volumeCopies?: number
  /** The data in all spare copies of volumes. */
  readonly volumeCopyBytes?: number
  /** The number of stored files, layers and image configurations. */
  readonly blobs?: number
  /** The size of those, each counted once. */
  readonly blobBytes?: number
  /** Names in the built-in registry. */
  readonly images?: number
  /** Keys of the key-value store. */
  readonly keys?: number
  /** Those keys with their values. */
  readonly keyBytes?: number
  /** A process has one lease for each `leaseMs` that it uses. */
  readonly leases?: number
  /** Held and waiting locks, singletons and schedules, counted once for each process. */
  readonly locks?: number
  /** Names of singletons and schedules. The history of unused names fills the rest. */
  readonly duties?: number
  /** Queues that have a job, a schedule or a setting. */
  readonly queues?: number
  /** The jobs and schedules of all queues. Completed jobs are deleted to stay within it. */
  readonly queueJobs?: number
  /** Those jobs with their data, results and errors. */
  readonly queueBytes?: number
  /** State machines. */
  readonly machines?: number
  /** The checkpoints of all state machines, with the commands since. */
  readonly machineBytes?: number
  /** The leader's backlog of recent messages, counting 512 bytes more for each. The oldest are dropped to stay within it. */
  readonly topicBytes?: number
  /** The histories of all stacks. At this size the oldest releases are deleted early. */
  readonly releaseBytes?: number
}

export type QuotaName = keyof Quota

/** One quota of a namespace, with its current usage. */
export interface QuotaUse {
  /** What the numbers measure. */
  readonly unit: 'count' | 'bytes' | 'cpus'
  /** Absent where the quota bounds something momentary, which the managers do not record. */
  readonly used?: number
  /** The quota that the admin set, or else the default. Absent: no bound. */
  readonly limit?: number
  /** The history that is deleted when new work needs the capacity. Absent if nothing is. */
  readonly reclaims?: string
}
