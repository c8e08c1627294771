/**
 * Stacks: the services, networks, secrets and configs of a Compose file, deployed as one. A release is the stack as one deploy or
 * rollback left it. A stack's mode gives it Swarm's or Docker Compose's defaults, and in Compose mode it runs on a single node.
 * See docs/guides/deploy-from-code.md.
 */

import type { ServiceSpec } from '../../model/spec/service.js'
import type { Stack as LoadedStack } from '../../model/stacks/loaded-stack.js'
import type { Note } from '../../model/stacks/note.js'
import type { ComposeDifference, StackMode } from '../../model/stacks/stack-mode.js'
import type { ServicePlan } from '../../model/tasks/service-plan.js'
import type { Call } from './call.js'
import type { Config, Secret } from './data/payloads.js'
import type { StackMove, StackMoveOptions } from './data/stack-moves.js'
import type { StackLogLine, StackLogOptions } from './insight/stack-logs.js'
import type { JobEvent, JobRun, JobStreams, StackRunSettings } from './jobs.js'
import type { Network } from './networks.js'
import type { List } from './objects.js'
import type { StackChange, StackRelease } from './releases.js'
import type { Service } from './service-state.js'
import type { GoalOutcome, LongCall, ServiceOutcome, ServiceWaitEvent, WaitEvent } from './waiting.js'

/** `cluster.stacks`: deploys, rolls back and removes the services of Compose files. */
export interface Stacks {
  /**
   * Creates and updates what the stack defines, and waits until its services run. A deploy writes only what differs, so after a
   * failure or a crash the same call goes on from where the last one stopped.
   * @throws before anything is changed: ERR_SKEIN_INVALID_STACK with `detail.problems`, ERR_SKEIN_INVALID_OPTION,
   *   ERR_SKEIN_ALREADY_EXISTS (a name belongs to something outside the stack), ERR_SKEIN_NOT_FOUND (something external is
   *   missing), ERR_SKEIN_PRECONDITION (a build failed), ERR_SKEIN_VERSION_CONFLICT
   *   (`ifVersion`), ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TIMEOUT
   * @throws later: ERR_SKEIN_ROLLED_BACK, ERR_SKEIN_UPDATE_PAUSED, ERR_SKEIN_TASKS_EXHAUSTED, ERR_SKEIN_TASK_REJECTED,
   *   ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_ABORTED, or ERR_SKEIN_OVER_QUOTA if another deploy has used up the quota meanwhile. The
   *   event `failed` then says what became of each service.
   * @example
   * const { created, services } = await cluster.stacks.deploy({ name: 'shop', file: 'compose.yaml', env: process.env })
   * @example
   * await cluster.stacks.deploy(
   *   { name: 'blog', text: 'services: { web: { image: "nginx:${TAG}" } }', env: { TAG: '1.27' } },
   *   { prune: true, onProgress: (event) => console.log(event.type) },
   * )
   */
  deploy(source: StackSource, o?: DeployOptions): Promise<DeployResult>
  /**
   * Previews what `deploy` would do, and changes nothing. It refuses what a deploy would refuse before its first write.
   * @example
   * const source = { name: 'shop', file: 'compose.yaml' }
   * const plan = await cluster.stacks.plan(source)
   * if (plan.hasChanges) await cluster.stacks.deploy(source, { ifVersion: plan.version })
   */
  plan(source: StackSource, o?: PlanOptions): Promise<StackPlan>
  /**
   * Looks up the stack's tags, and records their digests for a deploy with `pull: 'missing'`. Nothing restarts, and nodes download
   * an image when its task starts.
   * @example
   * for (const { service, isNew } of await cluster.stacks.pull({ file: 'compose.yaml' })) console.log(service, isNew)
   * @throws ERR_SKEIN_INVALID_STACK, ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (a registry did not deliver; nothing is recorded)
   */
  pull(source: StackSource, o?: StackPullOptions): Promise<readonly PreparedImage[]>
  /**
   * Builds the stack's images, and records them for a deploy with `build: 'missing'`. Nothing restarts.
   * @example
   * await cluster.stacks.build({ file: 'compose.yaml' }, { services: ['web'], pull: true })
   * @throws ERR_SKEIN_INVALID_STACK, ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (a build failed), ERR_SKEIN_TIMEOUT
   */
  build(source: StackSource, o?: StackBuildOptions): Promise<readonly PreparedImage[]>
  /**
   * Waits for a release that any client has started, and reports as `deploy` does. Aborting this call does not cancel the release.
   * It needs the role `deployer`.
   * @example
   * const { converged } = await cluster.stacks.follow('shop', { release: 12 })
   * @throws ERR_SKEIN_NOT_FOUND, and the later errors of `deploy`
   */
  follow(name: string, o?: FollowReleaseOptions): Promise<DeployResult>
  /**
   * The stack's kept releases, newest first. Each deploy or rollback that changes something is one.
   * @example
   * for (const { number, at, by, outcome } of (await cluster.stacks.history('shop')).items) console.log(number, at, by, outcome)
   * @throws ERR_SKEIN_NOT_FOUND
   */
  history(name: string, o?: Call): Promise<List<StackRelease>>
  /**
   * Brings back an earlier release with its images, secrets and configs, and removes the services that were added since. It
   * waits and reports as `deploy` does, and is itself a new release.
   * @example
   * const { release, rollbackTo } = await cluster.stacks.rollback('shop')
   * @throws ERR_SKEIN_PRECONDITION (no earlier release has succeeded), ERR_SKEIN_INVALID_OPTION (`to` is not kept),
   * ERR_SKEIN_NOT_FOUND (the stack, or something that the release needs and that was removed by hand), and as `deploy`
   */
  rollback(name: string, o?: StackRollbackOptions): Promise<DeployResult>
  /** Previews what `rollback` would do, and changes nothing. */
  planRollback(name: string, o?: RollbackPlanOptions): Promise<StackPlan>
  /**
   * Stops services, each after those that depend on it, and waits until their tasks have ended. Specs, data and routes stay. A
   * release in progress is cancelled.
   * @example
   * await cluster.stacks.stop('shop', { services: ['web'] })
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_PRECONDITION (the stop is stored, but a task's node is
   *   offline)
   */
  stop(name: string, o?: StackServicesOptions): Promise<StackServicesResult>
  /**
   * Starts stopped services and their dependencies, and waits until they run.
   * @example
   * const { changed } = await cluster.stacks.start('shop')
   * @throws ERR_SKEIN_NOT_FOUND, and as `services.wait`
   */
  start(name: string, o?: StackServicesOptions): Promise<StackServicesResult>
  /**
   * Replaces the tasks of services as `services.restart` does, and starts those that are stopped. A job runs only if it is named.
   * @example
   * await cluster.stacks.restart('shop', { services: ['worker'] })
   * @throws ERR_SKEIN_NOT_FOUND, and as `services.wait`
   */
  restart(name: string, o?: StackServicesOptions): Promise<StackServicesResult>
  /**
   * Moves a stack in Compose mode to another node, with its volumes and project files, and waits until its services run there.
   * The data is copied while they run. A repeated call finds the move under way.
   * @example
   * const { from, files, warnings } = await cluster.stacks.move('shop', 'h2')
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_ALREADY_EXISTS (the node has such a volume), ERR_SKEIN_PRECONDITION (the node does not
   * fit, a host path would stay behind, or the move has failed), ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_TIMEOUT
   */
  move(name: string, node: string, o?: StackMoveOptions): Promise<StackMove>
  /**
   * Runs a command once, as `jobs.run` does, in a fresh task of a service as the files define it. The service need not be
   * deployed. Missing and stopped dependencies are started, and running ones are left alone.
   * @param command Default: the service's own.
   * @example
   * const run = await cluster.stacks.run({ file: 'compose.yaml' }, 'web', ['node', 'migrate.mjs'])
   * console.log((await run.wait()).exitCode)
   * @throws as `deploy` and `jobs.run`
   */
  run(
    source: StackSource,
    service: string,
    command?: readonly string[],
    o?: StackRunOptions,
  ): Promise<JobRun> & AsyncIterable<JobEvent>
  /**
   * Yields the output of a stack's services, also of stopped ones and of their last pre-deploy commands. Without `follow`, the
   * lines are sorted by time. With `follow`, removing the stack does not end the stream, so pass a `signal`.
   * @example
   * for await (const { service, text } of cluster.stacks.logs('shop', { tail: 20 })) console.log(service, text)
   * @throws ERR_SKEIN_NOT_FOUND
   */
  logs(name: string, o?: StackLogOptions): AsyncIterable<StackLogLine>
  /**
   * The stacks that have services, by name.
   * @example
   * for (const { name, running, desired } of (await cluster.stacks.list()).items) console.log(name, running, desired)
   */
  list(o?: Call): Promise<List<StackSummary>>
  /**
   * Everything that belongs to a stack. An interrupted deploy may have left a stack without services.
   * @example
   * const { services, secrets } = await cluster.stacks.get('shop')
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_NO_QUORUM (a manager without a quorum does not know the stack), ERR_SKEIN_FORBIDDEN (a
   * worker's key, which may only `list`)
   */
  get(name: string, o?: Call): Promise<StackDetails>
  /**
   * Removes the services, secrets, configs, networks and history of one stack or several, and waits until their processes have
   * ended. Volumes stay unless you ask, and so does a network that another stack uses.
   * @throws ERR_SKEIN_NOT_FOUND before anything is removed, ERR_SKEIN_ABORTED (`confirm` declined), ERR_SKEIN_PRECONDITION (a
   *   volume is busy or its node offline), ERR_SKEIN_NOT_CONVERGED, and the common errors listed under `Call`
   * @example
   * await cluster.stacks.remove('shop')
   * @example
   * await cluster.stacks.remove('shop', { services: ['db'], volumes: true })
   */
  remove(name: string | readonly string[], o?: RemoveStackOptions): Promise<RemovedStack>
}

/** Where a stack comes from: files on this host, a text, or the result of `loadStack` or `loadStackText` of `skein/compose`. */
export type StackSource = StackFromFiles | StackFromText | { readonly loaded: LoadedStack }

/** A stack given as files that you trust. They may refer to any other file that this process can read. */
export interface StackFromFiles {
  /** A stack file, or several: a later file adds to the earlier ones, and wins. Relative paths in them start at the first one. */
  readonly file: string | readonly string[]
  /** A source has either `file` or `text`. */
  readonly text?: undefined
  /** Services are called `NAME_service`. Default: COMPOSE_PROJECT_NAME, the file's `name`, or the name of its directory. */
  readonly name?: string | undefined
  /** Variables for `${NAME}`, which win over the `.env` beside the first file. Default: none; pass `process.env` for the shell's. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined
  /** Also deploys the services of these profiles. */
  readonly profiles?: readonly string[] | undefined
  /** Whose rules find the variables and merge the files. The stack remembers it. Default: as the stack was read, or by its mode. */
  readonly reading?: StackMode | undefined
  /** Where a relative `file` starts. Default: the working directory. */
  readonly cwd?: string | undefined
}

/** A stack given as text, which may be untrusted. It can read no file and no variable, except those in `files` and `env`. */
export interface StackFromText {
  /** Services are called `NAME_service`. Letters, digits, `-` and `_`, at most 63. The text cannot choose another name. */
  readonly name: string
  /** The YAML of a stack file, or of several to be merged. Messages call them `compose.yaml`, `compose-2.yaml` and so on. */
  readonly text: string | readonly string[]
  /** A source has either `text` or `file`. */
  readonly file?: undefined
  /** Variables for `${NAME}`, which win over a `.env` in `files`. A variable that has neither a value nor a default is refused. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined
  /** The files that the text refers to, by their paths: `.env`, env files, secrets, includes, mounts, and the sources of builds. */
  readonly files?: Readonly<Record<string, string | Uint8Array>> | undefined
  /** Also deploys the services of these profiles. */
  readonly profiles?: readonly string[] | undefined
  /** Whose rules find the variables and merge the texts. The stack remembers it. Default: as the stack was read, or by its mode. */
  readonly reading?: StackMode | undefined
  /**
   * An absolute directory on the nodes, at which relative bind mounts and the `working_dir` of a process start. Without it they
   * are refused, unless the mounted path is among `files`. Nothing is read from it.
   */
  readonly dir?: string | undefined
}

/** Which services a plan or a deploy covers, and where their images come from. */
export interface PlanOptions extends LongCall<StackEvent> {
  /** Removes the stack's services that the source no longer names, once the others work. Default false. */
  readonly prune?: boolean | undefined
  /** Only warns if a new service writes the volume of a service that the source no longer names. Default false. */
  readonly shareVolumes?: boolean | undefined
  /** Lets the deploy undo access rules that were set outside the files. It is refused otherwise. Default false. */
  readonly revertAccessRules?: boolean | undefined
  /** Starts the stopped services that the source names. Without it, they and their dependents may not change. Default false. */
  readonly start?: boolean | undefined
  /** Routes the networks that this deploy and later ones create, unless they have `x-skein-routed: false`. */
  readonly routed?: boolean | undefined
  /** Whose defaults the file gets. Default: its `x-skein-mode`, or the stack's current mode, or `swarm`. */
  readonly mode?: StackMode | undefined
  /** With false, uses the images that exist instead of building. `missing` builds only those that the stack lacks. Default true. */
  readonly build?: boolean | 'missing' | undefined
  /**
   * `missing` keeps the digest that a tag has in this stack, or has got from `stacks.pull`. `always` resolves tags again.
   * Default: as `always`, with a warning if that changes the image of a service with data.
   */
  readonly pull?: 'always' | 'missing' | undefined
  /** Deploys only these services, named as in the file or in the cluster, and leaves the others alone. Default: all. */
  readonly services?: readonly string[] | undefined
  /** With false, `services` are deployed without their dependencies. Default true. */
  readonly dependencies?: boolean | undefined
  /** Replaces the tasks of `services`, or of all services, even if they are unchanged. Default false. */
  readonly recreate?: boolean | undefined
  /** In Compose mode, `keep` carries anonymous volumes across the update, and `renew` recreates the tasks with new ones. Default: an update renews them. */
  readonly anonymousVolumes?: 'keep' | 'renew' | undefined
}

/** The options of `stacks.deploy`. */
export interface DeployOptions extends PlanOptions {
  /** With false, resolves once everything is written. A deploy that prunes still waits for the new services. Default true. */
  readonly wait?: boolean | undefined
  /** The `version` of a plan. The deploy is refused if the stack's services or its history have changed since. */
  readonly ifVersion?: number | undefined
  /**
   * Called before the first build or write. Unless it returns true, the deploy rejects with ERR_SKEIN_ABORTED. The answer holds
   * only for this plan, as with `ifVersion`.
   */
  readonly confirm?: ((diff: StackDiff) => boolean | Promise<boolean>) | undefined
  /** A stopped or removed service starts with a warning, instead of waiting, if its data was deleted meanwhile. Default false. */
  readonly allowEmpty?: boolean | undefined
  /** With true, the answer of `confirm` also holds if the stack changes meanwhile, as with `skein deploy --yes`. Default false. */
  readonly acceptsAny?: boolean | undefined
  /** A note for the history, such as the commit, of at most 500 characters. A deploy that changes nothing records no release. */
  readonly message?: string | undefined
}

/** Narrows `stacks.pull`. */
export interface StackPullOptions extends LongCall<StackEvent> {
  /** The services, by their names in the file or in the cluster. Default: all. */
  readonly services?: readonly string[] | undefined
}

/** Narrows `stacks.build`, and overrides the files' build settings. */
export interface StackBuildOptions extends StackPullOptions {
  /** Asks the registry for newer base images. Default: as the files say. */
  readonly pull?: boolean | undefined
  /** Runs every step again. Default: as the files say. */
  readonly noCache?: boolean | undefined
}

/** An image that waits for the stack's next deploy. */
export interface PreparedImage {
  /** The service's name in the cluster. */
  readonly service: string
  /** The image's name with its digest. */
  readonly image: string
  /** False if the service has this image already. */
  readonly isNew: boolean
}

/** The settings, input and output of the command of `stacks.run`. The deadline ends when its job is created. */
export interface StackRunOptions extends LongCall<StackEvent>, StackRunSettings, JobStreams {}

/** Chooses the release that `stacks.follow` waits for. */
export interface FollowReleaseOptions extends LongCall<StackEvent> {
  /** The `number` of a release. Default: the newest. */
  readonly release?: number | undefined
}

/** Chooses the release to which a stack would return. */
export interface RollbackPlanOptions extends LongCall<StackEvent> {
  /** The `number` of a release. Default: the latest before the newest that has worked and was not rolled back. */
  readonly to?: number | undefined
  /** Gives the routes the access rules of that release. By default they keep their current rules. */
  readonly revertAccessRules?: boolean | undefined
  /** Starts the release's stopped services, as in a deploy. Default false. */
  readonly start?: boolean | undefined
}

/** The release to which `stacks.rollback` returns, with the conditions and the wait of a deploy. */
export interface StackRollbackOptions
  extends RollbackPlanOptions,
    Pick<DeployOptions, 'wait' | 'ifVersion' | 'confirm' | 'message'> {}

/** What `stacks.remove` removes, and whether it waits for the tasks to end. */
export interface RemoveStackOptions extends LongCall<StackEvent> {
  /** With false, does not wait for the end of the last processes. Default true. */
  readonly wait?: boolean | undefined
  /** Removes only these services of one stack, named as in the file or in the cluster. While others stay, so does the history. */
  readonly services?: readonly string[] | undefined
  /** Keeps the mode, the node, the images and the networks of the option `routed` for the next deploy. Default false. */
  readonly keepSettings?: boolean | undefined
  /** Keeps those settings, and also the history, secrets and configs. Default false. */
  readonly keepHistory?: boolean | undefined
  /** Also deletes the stack's named volumes, or exactly the listed ones, unless another service uses them. Default false. */
  readonly volumes?: boolean | readonly string[] | undefined
  /** Called before anything is removed. Unless it returns true, the call rejects with ERR_SKEIN_ABORTED. */
  readonly confirm?:
    | ((doomed: { readonly services: readonly string[]; readonly volumes: readonly string[] }) => boolean | Promise<boolean>)
    | undefined
}

/** Chooses the services that `stacks.stop`, `stacks.start` or `stacks.restart` acts on. */
export interface StackServicesOptions extends LongCall<ServiceWaitEvent> {
  /** Named as in the file (`db`) or as in the cluster (`shop_db`). Default, and if empty: all services of the stack. */
  readonly services?: readonly string[] | undefined
  /** With false, resolves after the last write. A stop still waits for dependent services before it goes on. Default true. */
  readonly wait?: boolean | undefined
}

/** What `stacks.stop`, `stacks.start` or `stacks.restart` has done. */
export interface StackServicesResult {
  /** The stack's name. */
  readonly stack: string
  /** The names of the services that this call has stopped, started or restarted. */
  readonly changed: readonly string[]
  /** The chosen services, and for a start their dependencies, as they are now. */
  readonly services: readonly Service[]
}

/** The notes and warnings from reading the stack's files, each with its line. */
export interface StackNotes {
  /** Keys of the Compose specification that have no effect. */
  readonly notHonoured: readonly Note[]
  /** Valid but possibly surprising input. Then, each with an `about`, every `warning` event of the call. */
  readonly warnings: readonly Note[]
}

/** How a stack differs from what the cluster has. The specs hold the values of variables, but no data of secrets. */
export interface StackDiff extends StackNotes {
  /** The stack's name. */
  readonly stack: string
  /** Stands for the stack's services, its newest release and a rollback's target. See `ifVersion`. */
  readonly version: number
  /** For a rollback, the release that it restores. */
  readonly rollbackTo?: number
  /** The mode that the stack gets. */
  readonly mode: StackMode
  /**
   * How it differs from Docker Compose: in Compose mode, and at the first deploy of a plain Compose file without `mode`. Outside
   * Compose mode, also how it differs from Swarm. A plan lists all of those, and a deploy the new ones.
   */
  readonly differences: readonly ComposeDifference[]
  /** False if a deploy would change nothing. */
  readonly hasChanges: boolean
  /** The specs of the services that do not exist yet. */
  readonly create: readonly ServiceSpec[]
  /** Each service that differs from the stack, with its new spec. */
  readonly update: readonly { readonly current: Service; readonly spec: ServiceSpec }[]
  /** The services that have their spec already. */
  readonly unchanged: readonly Service[]
  /** The services whose tasks only `recreate` replaces. Absent if there are none. */
  readonly recreate?: readonly string[]
  /** Empty without `prune`. */
  readonly remove: readonly Service[]
  /** The images to build. Whether such a service changes is known only after its build. */
  readonly builds: readonly { readonly service: string; readonly context: string }[]
  /** The files and folders that are uploaded with the deploy, and those that exist beside the stack file but stay. */
  readonly files: readonly PlannedFiles[]
  /** The networks, secrets and configs to create, and those whose labels change. */
  readonly definitions: readonly StackChange[]
  /** The running services whose tasks are replaced, or may be after a build. */
  readonly restarts: readonly PlannedRestart[]
}

/** Why a deploy restarts a service. */
export interface PlannedRestart {
  /** The service's name. */
  readonly service: string
  /** For a person to read, such as "the variable PORT changes". Empty if only a build may restart it. */
  readonly causes: readonly string[]
  /** The deploy builds its image. It restarts if the result differs from the image that it runs. */
  readonly isBuilt: boolean
  /** The paths at which it mounts volumes, or directories that it writes. */
  readonly volumes: readonly string[]
}

/** What a deploy does with one file or folder. */
export interface PlannedFiles {
  /** The path relative to the stack file, such as `./nginx.conf`. */
  readonly path: string
  /** The services that use it. */
  readonly services: readonly string[]
  /** `none`: the services have this version already. `stay`: each node mounts its own path. */
  readonly action: 'send' | 'none' | 'stay'
  /** The size of all its files. Absent if the path stays. */
  readonly sizeBytes?: number
  /** The number of its files and links. Absent if the path stays. */
  readonly count?: number
  /** Why the path stays. */
  readonly why?: string
}

/** What a deploy or a rollback would change, with the steps for each service. */
export interface StackPlan extends StackDiff {
  /** The steps of each service that changes or cannot be placed. A service whose image is still to be built has none. */
  readonly services: readonly ServicePlan[]
}

/** What a deploy has done. Each list holds names in the cluster; `created`, `updated`, `unchanged` and `removed` are services. */
export interface DeployResult extends StackNotes {
  /** The stack's name. */
  readonly stack: string
  /** The number of the new release. Absent if nothing has changed. */
  readonly release?: number
  /** For a rollback, the release that it restores. */
  readonly rollbackTo?: number
  /** The names of the new networks. */
  readonly networksCreated: readonly string[]
  /** The names of the new secrets. */
  readonly secretsCreated: readonly string[]
  /** The names of the secrets that were changed. */
  readonly secretsUpdated: readonly string[]
  /** The names of the new configs. */
  readonly configsCreated: readonly string[]
  /** The names of the configs that were changed. */
  readonly configsUpdated: readonly string[]
  /** The names of the new services. */
  readonly created: readonly string[]
  /** The names of the services whose spec has changed. */
  readonly updated: readonly string[]
  /** The names of the services that had their spec already. */
  readonly unchanged: readonly string[]
  /** The names of the services whose tasks only `recreate` has replaced. Absent if there are none. */
  readonly recreated?: readonly string[]
  /** The names of the services that `prune` removed. */
  readonly removed: readonly string[]
  /** The names of the secrets that were removed. */
  readonly secretsRemoved: readonly string[]
  /** The names of the configs that were removed. */
  readonly configsRemoved: readonly string[]
  /** True if every service was waited for, and runs. */
  readonly converged: boolean
  /** `addresses` are those of `services.addresses`. */
  readonly services: readonly (ServiceOutcome & { readonly addresses: readonly string[] })[]
  /** The removed services whose processes were waited for. */
  readonly ended: readonly GoalOutcome[]
}

/** What a removal has done. Each list holds names in the cluster. */
export interface RemovedStack {
  /** The services. */
  readonly removed: readonly string[]
  /** The names of the removed secrets. */
  readonly secretsRemoved: readonly string[]
  /** The names of the removed configs. */
  readonly configsRemoved: readonly string[]
  /** The names of the removed networks. */
  readonly networksRemoved: readonly string[]
  /** The names of the deleted volumes. Present only with the option `volumes`. */
  readonly volumesRemoved?: readonly string[]
  /** What needs your attention, such as a forgotten Compose mode. Absent if there is nothing. */
  readonly warnings?: readonly string[]
  /** The services whose processes were waited for. */
  readonly ended: readonly GoalOutcome[]
}

/** The progress of a call of `stacks`. Later releases may add types, so ignore those that you do not know. */
export type StackEvent =
  | WaitEvent
  /** A line of a build's output. */
  | { readonly type: 'build'; readonly service: string; readonly line: string }
  /** Files or an image are on their way into the cluster. The sizes leave out what the cluster has already. */
  | {
      readonly type: 'transfer'
      readonly service: string
      readonly what: string
      readonly doneBytes: number
      readonly sizeBytes: number
    }
  /** From here on the leader completes the release, even if this process exits. Pass `release` to `stacks.follow`. */
  | { readonly type: 'submitted'; readonly stack: string; readonly release: number }
  /** The cluster has recorded a change. */
  | ({ readonly type: 'change' } & StackChange)
  /** A write has failed. `result` has the writes that were confirmed. */
  | { readonly type: 'halted'; readonly result: DeployResult }
  /** Between these two, a failed deploy starts the services again that it had stopped. No abort ends that, so do not exit. */
  | { readonly type: 'restoring' | 'restored' }
  /** The last event of a deploy that rejects after it has begun to write. */
  | { readonly type: 'failed'; readonly error: unknown; readonly result: DeployResult }

/** A stack as lists show it: its services, and how many of their tasks run. */
export interface StackSummary {
  /** The stack's name. */
  readonly name: string
  /** In a list, the stack's namespace. Absent in `default`. */
  readonly namespace?: string
  /** Sorted by name. */
  readonly services: readonly Service[]
  /** The running tasks of all services. */
  readonly running: number
  /** The tasks that should run now. A job's completed tasks do not count, nor do those of a job that waits for its schedule. */
  readonly desired: number
}

/** A stack's services, secrets, configs and networks, as `stacks.get` returns them. */
export interface StackDetails extends StackSummary {
  /** The stack's secrets, without their values. */
  readonly secrets: readonly Secret[]
  /** The stack's configs, without their data. */
  readonly configs: readonly Config[]
  /** The networks that the stack has created. */
  readonly networks: readonly Network[]
  /** True if the response came from a manager without quorum. The data may then be out of date. */
  readonly stale: boolean
}
