/**
 * The intent, steps and progress of a release, which is one deploy of a stack. They are stored in the release's record, and the
 * leader executes the steps. An "address" is an HTTP route or a published port. A migration is a service that must complete
 * successfully before its dependants are updated.
 */
import type { ServiceSpec } from '../spec/service.js'
import type { KeyHolder } from '../tenants/access-key.js'
import type { Route } from '../traffic/http-route.js'
import type { ResolvedPort } from '../traffic/port.js'

/** A service as it was when the release began. */
export interface FoundService<Spec = ServiceSpec> {
  readonly id: string
  readonly version: number
  readonly specVersion: number
  readonly spec: Spec
  /** Includes the free ports that the cluster chose. */
  readonly ports: readonly ResolvedPort[]
  readonly replicas: number
  readonly isRolling: boolean
  /** The addresses that it declares while another service serves them. Only the leader knows them. */
  readonly standby?: readonly string[]
  /** The paths that it declares while another service's wider route serves them. Only the leader knows them. */
  readonly pendingPaths?: readonly string[]
}

/** `retry` writes an unchanged spec again, which restarts a failed service. `leave` is neither written nor awaited. */
export const serviceActions = ['write', 'keep', 'retry', 'prune', 'leave'] as const

export interface IntendedService<Spec = ServiceSpec> {
  readonly name: string
  readonly action: (typeof serviceActions)[number]
  /** The final spec. Only for `write`. */
  readonly spec?: Spec
  readonly found?: FoundService<Spec>
  /** The service is stopped, and starts in the command of its `write` or `retry`. */
  readonly starts?: true
  /** The service is unchanged, and is left alone because it is stopped. */
  readonly staysStopped?: true
}

/** A service that stops before its successors start, because they need its volume or its node's port. */
export interface ServiceTakeover<Spec = ServiceSpec> {
  readonly name: string
  readonly successors: readonly string[]
  /** The successors that earlier releases have created, and that have never worked. */
  readonly untried: readonly string[]
  /** The spec that starts the service again. */
  readonly undo: Spec
}

/** The planner's input. In the store, `Spec` is the digest of a staged spec. */
export interface ReleaseIntent<Spec = ServiceSpec> {
  /** In the order in which they are written. */
  readonly services: readonly IntendedService<Spec>[]
  /** The unfinished takeovers of a superseded release. */
  readonly inherited: readonly ServiceTakeover<Spec>[]
  readonly isDetached: boolean
  readonly isRollback: boolean
  /** Set in every stored run, and never read here. A leader of release 0.10.0 needs it to continue the run. */
  readonly sharesAddresses?: true
  /** The leader writes the services that await a migration only after it has succeeded. */
  readonly awaitsMigrations?: true
}

export type ReleasePhase = 'stopping' | 'applying' | 'switching' | 'pruning' | 'restoring' | 'done'

/** A step that changes one service. */
export type ServiceAction = { readonly name: string } & (
  | {
      readonly type: 'write'
      /** The service keeps the routes that others will take. */
      readonly lends?: true
    }
  /** Drops addresses that an unfinished handover has left in the spec, because at most two services may declare one. */
  | { readonly type: 'withdraw'; readonly addresses: readonly string[] }
  /** Gives the service the addresses that it declares and waits for. */
  | { readonly type: 'serve' }
  /** Copies the replica count of an autoscaled predecessor. */
  | { readonly type: 'scale'; readonly like: string }
  | { readonly type: 'stop' | 'remove' | 'retry' | 'promote' | 'restart' }
)

export type ReleaseAction =
  | ServiceAction
  /**
   * Waits until all written or unchanged services work. `old` lists the services that are removed or give up something
   * afterwards. Only a rollback that release 0.10.0 has planned has names in `except`.
   */
  | { readonly type: 'prove'; readonly old: readonly string[]; readonly except: readonly string[] }
  | {
      readonly type: 'wait'
      readonly until: 'converged' | 'removed'
      readonly names: readonly string[]
      readonly migration?: MigrationWait
    }
  | { readonly type: 'note' | 'warning'; readonly about: 'prune' | 'handover' | 'volume' | 'rollout'; readonly text: string }
  /** `isWritten`: the steps ended early, but only removals were left out. */
  | { readonly type: 'end'; readonly isWritten?: true }

/** Marks a `wait` step as waiting for migrations. */
interface MigrationWait {
  /** The services that stay unchanged until the migrations have succeeded. */
  readonly held: readonly string[]
  /** The migrations whose failure holds nothing back. */
  readonly optional: readonly string[]
  /** The updated services that must work before the held scheduled jobs are written. */
  readonly dependencies?: readonly string[]
}

export type MigrationStep = Extract<ReleaseAction, { type: 'wait' }> & { readonly migration: MigrationWait }

export function isMigrationStep(step: ReleaseAction | undefined): step is MigrationStep {
  return step?.type === 'wait' && step.migration !== undefined
}

export type ReleaseStep = ReleaseAction & {
  readonly phase: ReleasePhase
  /** The name of the stopped service whose takeover this step begins or undoes. */
  readonly takeover?: string
}

export interface StoredError {
  readonly code: string
  readonly message: string
  readonly detail: unknown
}

export interface ReleaseStepResult {
  /** The service that the step has written or removed. Absent if there was nothing to do. */
  readonly service?: { readonly id: string; readonly specVersion: number }
  /** The spec that a `write` step has stored, with its images pinned. Absent in records from before release 0.10.0. */
  readonly digest?: string
  /** Only a restoring step fails without ending the release. */
  readonly error?: StoredError
  /** How the step has departed from the plan. */
  readonly warning?: string
}

export interface RunFailure {
  /** The index of the step that failed. The restoring steps follow it. */
  readonly at: number
  readonly error: StoredError
  /** The services for which a `prove` step has a verdict. */
  readonly verdicts: readonly { readonly name: string; readonly error?: StoredError }[]
}

/** The steps are stored, so that a leader of another version continues the same plan. */
export interface RunProgress {
  readonly steps: readonly ReleaseStep[]
  /** One for each finished step. These are the numbered events that clients follow. */
  readonly results: readonly ReleaseStepResult[]
  readonly failure?: RunFailure
}

export interface ReleaseRun extends RunProgress {
  readonly intent: ReleaseIntent<string>
  readonly takeovers: readonly ServiceTakeover<string>[]
  /** The log index at which the deploy began, which orders concurrent deploys. */
  readonly place: number
  readonly submitter: { readonly name?: string; readonly node?: string; readonly from?: string; readonly key?: KeyHolder }
  /** By the store's clock. */
  readonly deadlineAtMs?: number
  readonly isCancelled?: true
  /** The name of the service whose stop has cancelled the release. Nothing more is written. */
  readonly stoppedService?: string
  /** The routes in the files. Only in a run that holds services back, because it adds an operator's changes to their specs. */
  readonly declaredRoutes?: readonly Route[]
  /** The images that the deploy has built, as `imageText` writes them. */
  readonly builtImages?: readonly string[]
  /** The images that were built for earlier releases, which failed. Only skein 0.10.0 and earlier write it. */
  readonly rejectedImages?: readonly RejectedImage[]
  /** The newest image of each tag that earlier deploys have built. Absent in records from before release 0.10.0. */
  readonly earlierBuilds?: readonly DeployedBuild[]
}

/** Bounds each list of images. */
export const builtImagesMax = 100

export interface RejectedImage {
  readonly image: string
  /** The number of the release that it was built for. For a refused deploy, that of the next release. */
  readonly release: number
}

export interface DeployedBuild extends RejectedImage {
  /** The services that a release has given the image. */
  readonly services: readonly string[]
  /** A rollback has taken the image from one of them. */
  readonly isUndone?: true
}

export function nextStep(run: RunProgress | undefined): ReleaseStep | undefined {
  return run?.steps[run.results.length]
}

/** Replaces the steps after the failed one. */
export function withFailure<Run extends RunProgress>(run: Run, failure: RunFailure, restoring: readonly ReleaseStep[]): Run {
  return { ...run, failure, steps: [...run.steps.slice(0, failure.at + 1), ...restoring], results: [...run.results, {}] }
}

/** The last version that steps of these types have written, by the name of the service. */
export function writtenBy({ steps, results }: RunProgress, ...types: readonly ServiceAction['type'][]) {
  return new Map(
    steps.flatMap((step, at) => {
      const service = results[at]?.service
      return service && 'name' in step && types.includes(step.type) ? [[step.name, service] as const] : []
    }),
  )
}

/** The versions that must work: those written so far, and those of the unchanged services. */
export function awaitedVersions({ services }: ReleaseIntent<unknown>, run: RunProgress) {
  const versions = new Map<string, { readonly id: string; readonly specVersion?: number }>(writtenBy(run, 'write'))
  const retried = writtenBy(run, 'retry')
  for (const { name, action, found } of services)
    if (found && (action === 'keep' || action === 'retry')) versions.set(name, retried.get(name) ?? found)
  // A migration that has succeeded may have done so in a later version, after an operator's restart.
  const passed = run.steps
    .slice(0, run.failure?.at ?? run.results.length)
    .flatMap((step) => (isMigrationStep(step) ? step.names : []))
  for (const [name, { id }] of versions) if (passed.includes(name)) versions.set(name, { id })
  return versions
}

/** True for a service that the release leaves as it is, and that worked when it began. Others may change or stop it meanwhile. */
export function isBystander({ services }: ReleaseIntent<unknown>, name: string): boolean {
  return services.some((each) => each.name === name && each.action === 'keep' && !each.found?.isRolling)
}

/** True if the services have been seen to work after the last write. */
export function endsProven({ steps }: RunProgress): boolean {
  const last = steps.findLast(({ type }) => type === 'prove' || type === 'write')
  return last?.type === 'prove' && last.except.length === 0
}

/** True if the remaining steps write a spec or move an address, and do not only wait and remove. */
export function hasUpdatesLeft({ steps, results }: RunProgress): boolean {
  return steps.slice(results.length).some((step) => 'name' in step && step.type !== 'remove')
}

/** True if every submitted spec is in place, even if the removals are still to come or were left out. */
export function hasWrittenAll(run: RunProgress): boolean {
  const end = run.steps.at(-1)
  return run.failure === undefined ? !hasUpdatesLeft(run) : end?.type === 'end' && end.isWritten === true
}

/** True while a service is stopped, or about to be, for a successor that has not been seen to work. */
export function isTakingOver({ takeovers, steps, results }: ReleaseRun): boolean {
  return takeovers.length > 0 && !steps.slice(0, results.length).some(({ type }) => type === 'prove')
}

/**
 * The run as it looks to somebody who did not make the call. If only removals were left out, the step that ended the call says
 * nothing about the release, whose outcome depends on its services.
 */
export function withoutEndOfCall<Run extends RunProgress>(run: Run): Run {
  if (run.failure === undefined || !hasWrittenAll(run)) return run
  const skipped = { type: 'wait', until: 'removed', names: [], phase: 'pruning' } as const
  return { ...run, failure: undefined, steps: run.steps.with(run.failure.at, skipped) }
}

export function mapSpecs<From, To>(intent: ReleaseIntent<From>, map: (spec: From) => To): ReleaseIntent<To> {
  return {
    ...intent,
    services: intent.services.map(({ spec, found, ...rest }) => ({
      ...rest,
      ...(spec !== undefined && { spec: map(spec) }),
      ...(found && { found: { ...found, spec: map(found.spec) } }),
    })),
    inherited: intent.inherited.map((each) => ({ ...each, undo: map(each.undo) })),
  }
}
