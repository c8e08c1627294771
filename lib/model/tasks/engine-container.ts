/** A container as its node's engine describes it. */
export interface EngineContainer {
  /** The engine's id, which `docker` accepts on that node. */
  readonly id: string
  /** The container's name in the engine. */
  readonly name: string
  /** The replica to which it belongs. */
  readonly slot: number
  /** False for a container that has exited. */
  readonly isRunning: boolean
  /** The engine's id of its image. */
  readonly imageId: string
  /** The size of that image. 0 if the image was deleted. */
  readonly imageBytes: number
  /** The ports that the engine publishes. Those of skein's proxy are in the service's `ports`. */
  readonly ports: readonly {
    /** The port in the container. */
    readonly target: number
    /** Such as `tcp`. */
    readonly protocol: string
    /** The host's address, such as `0.0.0.0`. */
    readonly address: string
    /** The host's port. */
    readonly published: number
  }[]
}

/** A container that has been sent a signal. */
export interface SignalledContainer {
  /** The container's name in the engine. */
  readonly name: string
  /** It has exited within two seconds. */
  readonly hasExited: boolean
}

/** The processes of a running container, as `docker top` lists them. */
export interface ContainerProcesses {
  /** The container's name in the engine. */
  readonly name: string
  /** The columns, such as `PID` and `CMD`. */
  readonly titles: readonly string[]
  /** A row for each process. */
  readonly processes: readonly (readonly string[])[]
}
