/** Task settings that apply only to containers. An omitted setting takes the default of the image or the engine. */

export interface ContainerSettings {
  /** Replaces the image's entrypoint; an empty list clears it. `task.command` holds the arguments. */
  readonly entrypoint?: readonly string[]
  /** `name`, `uid` or `uid:gid`. */
  readonly user?: string
  /** More groups for the user, by name or id. */
  readonly groups?: readonly string[]
  /** May hold templates such as `{{.Task.Slot}}`. */
  readonly hostname?: string
  /** Labels of the container in the engine. */
  readonly labels?: Readonly<Record<string, string>>
  /** `linux/arm64` and the like. */
  readonly platform?: string
  /** Runs an init as process 1, which passes signals on and reaps orphans. */
  readonly init?: boolean
  /** Gives the container a terminal. */
  readonly tty?: boolean
  /** Keeps standard input open. */
  readonly openStdin?: boolean
  /** Mounts the root file system read-only. */
  readonly readOnly?: boolean
  /** Runs only on nodes whose operator allows it. */
  readonly privileged?: boolean
  /** Linux capabilities to add, such as `NET_ADMIN`. */
  readonly capAdd?: readonly string[]
  /** Linux capabilities to remove, or `ALL`. */
  readonly capDrop?: readonly string[]
  /** As `docker run --security-opt` takes them, such as `no-new-privileges`. */
  readonly securityOptions?: readonly string[]
  /** Kernel parameters of the container's namespaces, such as `net.core.somaxconn`. */
  readonly sysctls?: Readonly<Record<string, string>>
  /** Limits of the container's processes, such as `{ nofile: { soft: 1024, hard: 4096 } }`. */
  readonly ulimits?: Readonly<Record<string, { readonly soft: number; readonly hard: number }>>
  /** Entries of /etc/hosts, each `name:address`. */
  readonly hosts?: readonly string[]
  /** How the container resolves names other than those of services. */
  readonly dns?: {
    /** The addresses of DNS servers. Default: those of the node. */
    readonly servers?: readonly string[]
    /** The domains to try for a short name. */
    readonly search?: readonly string[]
    /** Options of resolv.conf. `ndots` is removed, because it would hide the names of services. */
    readonly options?: readonly string[]
  }
  /** Each `/dev/on-host[:/dev/in-container[:rwm]]`. */
  readonly devices?: readonly string[]
  /** Names of the Container Device Interface, such as `nvidia.com/gpu=all`. The node's engine must have CDI switched on. */
  readonly cdiDevices?: readonly string[]
  /** The size of /dev/shm. Default: that of the engine. */
  readonly shmBytes?: number
  /** From -1,000 to 1,000. When the node runs out of memory, a container with a higher value is killed first. */
  readonly oomScoreAdj?: number
  /** Where the engine sends the container's output. */
  readonly logging?: {
    /** The engine's logging driver, such as `journald`. Default: that of the engine. */
    readonly driver?: string
    /** Options of the logging driver, such as `max-size`. */
    readonly options?: Readonly<Record<string, string>>
  }
  /** Additional names of the service, keyed by network name. */
  readonly aliases?: Readonly<Record<string, readonly string[]>>
  /** `host`: the container uses the node's network interfaces. `none`: it has only loopback. Default: it joins `task.networks`. */
  readonly networkMode?: 'host' | 'none'
  /** The container sees the node's processes. */
  readonly pidMode?: 'host'
  /** The container shares the node's shared memory and semaphores. */
  readonly ipcMode?: 'host'
}
