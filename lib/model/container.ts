/** Task settings that apply only to containers. An omitted setting takes the default of the image or the engine. */

export interface ContainerSettings {
  /** Replaces the image's entrypoint; an empty list clears it. `task.command` holds the arguments. */
  readonly entrypoint?: readonly string[]
  /** `name`, `uid` or `uid:gid`. */
  readonly user?: string
  readonly groups?: readonly string[]
  /** May hold templates such as `{{.Task.Slot}}`. */
  readonly hostname?: string
  readonly labels?: Readonly<Record<string, string>>
  /** `linux/arm64` and the like. */
  readonly platform?: string
  readonly init?: boolean
  readonly tty?: boolean
  readonly openStdin?: boolean
  readonly readOnly?: boolean
  /** Runs only on nodes whose operator allows it. */
  readonly privileged?: boolean
  readonly capAdd?: readonly string[]
  readonly capDrop?: readonly string[]
  readonly securityOptions?: readonly string[]
  readonly sysctls?: Readonly<Record<string, string>>
  readonly ulimits?: Readonly<Record<string, { readonly soft: number; readonly hard: number }>>
  /** Entries of /etc/hosts, each `name:address`. */
  readonly hosts?: readonly string[]
  readonly dns?: {
    readonly servers?: readonly string[]
    readonly search?: readonly string[]
    readonly options?: readonly string[]
  }
  /** Each `/dev/on-host[:/dev/in-container[:rwm]]`. */
  readonly devices?: readonly string[]
  /** Names of the Container Device Interface, such as `nvidia.com/gpu=all`. The node's engine must have CDI switched on. */
  readonly cdiDevices?: readonly string[]
  readonly shmBytes?: number
  readonly oomScoreAdj?: number
  readonly logging?: { readonly driver?: string; readonly options?: Readonly<Record<string, string>> }
  /** Additional names of the service, keyed by network name. */
  readonly aliases?: Readonly<Record<string, readonly string[]>>
  /** `host`: the container uses the node's network interfaces. `none`: it has only loopback. Default: it joins `task.networks`. */
  readonly networkMode?: 'host' | 'none'
  /** The container sees the node's processes. */
  readonly pidMode?: 'host'
  /** The container shares the node's shared memory and semaphores. */
  readonly ipcMode?: 'host'
}
