/**
 * The calls that the leader makes to a node about the images, builds and volumes in its container engine, and `EngineStore`, with
 * which a driver serves them.
 */

import type { Credentials } from '../../model/data/image.js'
import type { BuildOutput, BuildSettings, SavedBuild } from '../../model/data/image-build.js'
import type { UnnamedVolume } from '../../model/data/unnamed-volume.js'
import type { Admission } from '../../model/data/volume.js'
import type { HostProblem } from '../../model/nodes/host-problem.js'
import type { LimitController } from '../../model/nodes/limit-controllers.js'
import type { ContainerProcesses, EngineContainer, SignalledContainer } from '../../model/tasks/engine-container.js'
import type { Scoped } from '../../model/tenants/scope.js'
import type { DataCalls, DataHost } from './engine-data.js'
import type { DiskCalls } from './engine-disk.js'
import type { SlotCalls } from './engine-slots.js'
import type { TaskBlobs } from './task-blobs.js'

/** The result of looking up a tag, or checking credentials, at a registry. */
export type RegistryAnswer =
  | { readonly type: 'found'; readonly digest: string }
  | { readonly type: 'missing' | 'denied' | 'unreachable'; readonly why: string }

/** A volume in a node's container engine. */
export interface EngineVolume {
  /** The volume's name in the engine. */
  readonly name: string
  /** The engine's volume driver, such as `local`. */
  readonly driver: string
  /** The path of the volume's data on the node. */
  readonly mountpoint: string
  /** The volume's labels in the engine. */
  readonly labels: Readonly<Record<string, string>>
  /** True for the `local` driver without options. Any other volume is assumed to be reachable from every node. */
  readonly isOnNodeDisk: boolean
  /** A task of this cluster created the volume. */
  readonly isOurs: boolean
  /** Equal for peers that share an engine. */
  readonly identity?: string
}

/** What a node has under the name of a volume, or at a path. */
export interface DataInspection {
  /** `unknown`: network storage, or a path that the peer cannot inspect. */
  readonly state: 'present' | 'missing' | 'unknown'
  /** A fingerprint of space-separated `KIND:VALUE` parts. A later volume of the same name differs in one of them. */
  readonly mark: string
  /** Known for directories only. */
  readonly isEmpty: boolean
  /** A task of this cluster created the volume. */
  readonly isOurs: boolean
  /** The names of the running containers of other tools that mount it writable. */
  readonly writers: readonly string[]
  /** The services of Compose or Swarm to which those containers belong, as `PROJECT_SERVICE`. */
  readonly writingServices?: readonly string[]
}

/** A volume that holds an image's own VOLUME for one slot (a replica, such as `web.2`). A global service has slot 0. */
export interface SlotVolume {
  /** The volume's name in the engine. */
  readonly name: string
  /** The id of the service to which the slot belongs. */
  readonly service: string
  /** The slot's number. 0 for a global service. */
  readonly slot: number
  /** The image's VOLUME. */
  readonly path?: string
}

/** The calls that the leader makes to a node's container engine. Each member is a pair of parameters and result. */
export interface EngineCalls extends DataCalls, DiskCalls, SlotCalls {
  /**
   * Looks in the engine only. `digest` is set if the image was pulled from its repository or pushed there. Some engines give a
   * built image a digest too: containerd's store, where it equals the id, and Podman, which sets `isUnproven`.
   * `volumes` are the image's VOLUME paths.
   */
  findImage: [
    Scoped & { readonly image: string },
    {
      readonly id?: string
      readonly digest?: string
      readonly isUnproven?: boolean
      readonly createdAtMs?: number
      readonly volumes?: readonly string[]
    },
  ]
  /** Tests the host's permissions, firewall and name resolution by running two containers for a few seconds. */
  checkHost: [Record<never, never>, readonly HostProblem[]]
  /** Tests credentials against a registry. The result is null if the registry accepts them. */
  checkLogin: [
    { readonly registry: string; readonly credentials: Credentials },
    { readonly type: 'denied' | 'unreachable'; readonly why: string } | null,
  ]
  /** Resolves an image's tag to a digest. With `isHelped`, the node may use its credential helpers. */
  askRegistry: [{ readonly image: string; readonly credentials?: Credentials; readonly isHelped?: boolean }, RegistryAnswer]
  /** Whether the engine's operator allows this registry without verified TLS. */
  isInsecure: [{ readonly registry: string }, boolean]
  /**
   * Removes the images that this cluster, or one that it was restored from, added to the engine, except the references and ids in
   * `keep`. Also removes the tags of namespaces that are not listed.
   */
  pruneImages: [
    { readonly keep: readonly string[]; readonly namespaces?: readonly string[]; readonly restoredFrom?: readonly string[] },
    { readonly isDone: boolean },
  ]
  /** Starts an image build. Send its context with `feedBuild`, and read its output with `readBuild`. */
  startBuild: [
    Scoped & {
      /** An id for the build, which the later calls repeat. */
      readonly build: string
      /** The image name, Dockerfile, arguments and other settings of the build. */
      readonly settings: BuildSettings
      /** Whether to push the result to the registry in its name. */
      readonly push: boolean
      /** The cluster stores the result. `last` is what it has under the name. */
      readonly store?: { readonly last?: SavedBuild }
      /** The registries for which the node may ask its credential helpers. */
      readonly helped?: readonly string[]
      /** The namespace keeps the build's commands from reaching a cloud's metadata service. */
      readonly blocksMetadata?: boolean
      /** The credentials that the build may use, by registry. */
      readonly logins: Readonly<Record<string, Credentials>>
    },
    null,
  ]
  /** Appends to the context's tar archive. Empty data ends the archive. Returns false if the build has ended. */
  feedBuild: [{ readonly build: string; readonly offset: number; readonly data: Uint8Array }, boolean]
  /** Reads a build's output from the position `from`. Waits a few seconds if there is no new output. */
  readBuild: [{ readonly build: string; readonly from: number }, BuildOutput]
  /** Reads part of a blob of the built image, which the build's output lists in `saved`. */
  readBuilt: [{ readonly build: string; readonly digest: string; readonly offset: number; readonly length: number }, Uint8Array]
  /** Forgets a build, and cancels it if it still runs. */
  endBuild: [{ readonly build: string }, null]
  /**
   * Returns the machine ids by which a client can tell that it runs on this host, and the networks of other tools that containers
   * can join. `unenforced` lists the cgroup controllers that the host lacks.
   */
  surveyHost: [
    Record<never, never>,
    {
      readonly machines: readonly string[]
      readonly networks: readonly string[]
      readonly unenforced?: readonly LimitController[]
    },
  ]
  /** Describes the host for routed networks, whose container addresses work across nodes. Only the Docker driver answers it. */
  surveyNetworks: [
    {
      /** The addresses of the cluster's nodes, without ports. */
      readonly hosts?: readonly string[]
    },
    {
      /** The smallest MTU on the routes to the `hosts`, if it is known. */
      readonly pathMtu?: number
      /** The ranges of the host's interfaces, routes, resolvers and engine networks. */
      readonly ranges: readonly { readonly subnet: string; readonly user: string; readonly network?: string }[]
      /** The routed addresses of this node's running containers. */
      readonly addresses: readonly string[]
      /** Why this engine or its host cannot have routed networks. */
      readonly obstacle?: string
    },
  ]
  /** Lists this node's containers of the service with this id. */
  listContainers: [{ readonly service: string }, readonly EngineContainer[]]
  /** Sends a signal to this node's running containers of the service with this id. */
  signalContainers: [{ readonly service: string; readonly signal: string }, readonly SignalledContainer[]]
  /** Lists the processes in this node's running containers of the service with this id. */
  listProcesses: [{ readonly service: string }, readonly ContainerProcesses[]]
  /** Lists the unnamed volumes of a Docker Compose project's containers, running or not. */
  listUnnamedVolumes: [{ readonly project: string }, readonly UnnamedVolume[]]
  /** Lists the engine's volumes. */
  listVolumes: [Record<never, never>, readonly EngineVolume[]]
  /** One result for each volume's name or absolute path. */
  inspectData: [{ readonly sources: readonly string[] }, readonly DataInspection[]]
  /** Lists the volumes that hold an image's own VOLUME for a slot. */
  listSlotVolumes: [Record<never, never>, readonly SlotVolume[]]
  /** Deletes a volume and its data from the engine. */
  removeVolume: [{ readonly name: string }, null]
}

/** The name of a call to a node's container engine. */
export type EngineMethod = keyof EngineCalls

/** The handlers for a set of engine calls. Each takes the call's parameters and an abort signal, and resolves with its result. */
type Answering<Methods extends EngineMethod> = {
  readonly [M in Methods]: (params: EngineCalls[M][0], signal: AbortSignal) => Promise<EngineCalls[M][1]>
}

/** The calls that a driver may leave out. The features that need them are then unavailable on its nodes. */
type OptionalMethod =
  'surveyHost' | 'surveyNetworks' | 'listContainers' | 'signalContainers' | 'listProcesses' | 'listUnnamedVolumes'

/** A driver's access to the images and volumes of its container engine. A driver without an engine needs none. */
export interface EngineStore {
  /** Without the calls about data, the node's volumes cannot be moved or copied. */
  readonly data?: () => Promise<Answering<Exclude<keyof DataCalls, 'readPause'>> & Partial<Answering<'readPause'>>>
  /** Without these calls, the node's volumes have no sizes, and a restored cluster does not find its snapshots. */
  readonly disk?: () => Answering<keyof DiskCalls>
  /** Without these calls, the node chooses its slots' volumes itself, and they are deleted instead of retired. */
  readonly slots?: () => Answering<keyof SlotCalls>
  /** The handlers for image lookups, builds and volume listings. */
  readonly calls: Answering<Exclude<EngineMethod, keyof DataCalls | keyof DiskCalls | keyof SlotCalls | OptionalMethod>> &
    Partial<Answering<OptionalMethod>>
  /** Called before the first task is prepared. */
  connect(host: EngineStoreHost): void
}

/** What the peer provides to a driver's store, for pulling images and managing volumes. */
export interface EngineStoreHost {
  /** Carries the data of volumes between nodes. */
  readonly data?: DataHost
  /** The cluster's id, with which the images and volumes that the cluster adds are marked. */
  readonly cluster: string
  /** The node's present name. */
  nodeName?(): string
  /** The id of this peer's node. */
  readonly node: string
  /** The layers of stored images. */
  readonly blobs?: TaskBlobs
  /** A directory on the peer's disk for large temporary files. Default: the system's. */
  scratchDir?(): Promise<string>
  /**
   * Resolves with the credentials that a namespace has stored for the image's registry, or undefined if it has none. Omit
   * `namespace` for `default`.
   */
  credentials(image: string, signal: AbortSignal, namespace?: string): Promise<Credentials | undefined>
  /** Asks whether the task's data is what the cluster expects. @param imagePaths The image's VOLUME paths that no mount covers. */
  admit(task: string, imagePaths: readonly string[], signal: AbortSignal): Promise<Admission>
  /** Reports that a pull has advanced. Never throws. */
  progress(image: string, words: string, namespace?: string): void
}
