/** A volume that a container of Docker Compose has for an anonymous mount, or for its image's VOLUME. */
export interface UnnamedVolume {
  /** The random name that the engine has given it. */
  readonly name: string
  /** The container's name. */
  readonly container: string
  /** The service's name in the Compose file. */
  readonly service: string
  /** The number of the replica, from 1. */
  readonly slot: number
  /** The path in the container. */
  readonly path: string
}
