/**
 * Builds the messages in which the leader tells one worker what to run: the full set of its tasks first, then numbered
 * differences. They also carry the tasks' secrets and configs (payloads), and updates to the catalog, which lists the routes and
 * reachable tasks for the node's proxy.
 *
 * An ended task stays assigned until its record is deleted, so that the worker keeps its logs while users can request them.
 */

import { assert } from '../../base/assert.js'
import { sumBy } from '../../base/values/sum.js'
import type { PayloadKind } from '../../model/data/payload.js'
import { isContainer } from '../../model/nodes/driver-abilities.js'
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import type { RetentionUpdate } from '../../model/stacks/container-reuse.js'
import { type DesiredState, isTerminal, type Task, taskId } from '../../model/tasks/task.js'
import { labelledParts, withServiceValues } from '../../model/tasks/task-templates.js'
import type { CatalogUpdate } from '../../model/traffic/catalog.js'
import type {
  AssignedPayload,
  AssignedTask,
  Assignments,
  ManagerAddress,
  ServiceBudget,
} from '../../protocol/contract/peers/session.js'
import { ownVolumesOfTask } from '../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { PayloadFeed } from './payload-feed.js'
import { routedPlanOf, withRoutedAddresses } from './routed-plans.js'
import { SecretFeed } from './secret-feed.js'

/** Returns a secret's plaintext, or undefined if the secret is missing or cannot be decrypted. */
export type OpenSecret = (id: string) => Uint8Array | undefined

/** The most payload bytes in one message. Small pieces let task updates get through on a slow link. */
const payloadsPerMessageBytes = 32 * 1024

type PayloadUpdates = Pick<Assignments, 'secrets' | 'dropSecrets' | 'configs' | 'dropConfigs'>

/** The specs of one message. Its tasks share these objects, so that each spec is sent only once. */
type Specs = Map<ResolvedServiceSpec, Pick<AssignedTask, 'spec' | 'labelled'>>

export class AssignmentFeed {
  readonly #node: string
  readonly #decryptSecret: OpenSecret
  readonly #nextCatalogUpdate: () => CatalogUpdate | undefined
  /** The desired state last sent, by task id. No other field that the worker needs ever changes. */
  readonly #sent = new Map<string, DesiredState>()
  readonly #secrets = new SecretFeed()
  readonly #configs = new PayloadFeed()
  /** Each service's `availability.minRunning`, for drivers whose tasks another system may evict. */
  readonly #budgets: () => readonly ServiceBudget[]
  /** Changes to the list of stopped containers that the worker must keep for reuse. */
  readonly #nextRetention: () => RetentionUpdate | undefined
  #budgetsSent: readonly ServiceBudget[] = []
  #managersSent = ''
  #sequence = 0
  #routedSent = 'null'
  /** Set this when a table has changed from which the node's routed plan (its address blocks and WireGuard peers) is derived. */
  isRoutedPlanStale = false
  /** The ids of removed namespaces, for the next message. */
  readonly removedNamespaces: string[] = []

  constructor(
    node: string,
    open: OpenSecret = () => undefined,
    nextCatalogUpdate = (): CatalogUpdate | undefined => undefined,
    budgets = (): readonly ServiceBudget[] => [],
    nextRetention = (): RetentionUpdate | undefined => undefined,
  ) {
    this.#nextRetention = nextRetention
    this.#budgets = budgets
    this.#node = node
    this.#decryptSecret = open
    this.#nextCatalogUpdate = nextCatalogUpdate
  }

  /** The full set of assignments. The worker stops and forgets any task that is not in it. */
  complete(view: StoreView, managers: readonly ManagerAddress[]): Assignments {
    this.#sent.clear()
    this.#secrets.beginAnew()
    this.#configs.beginAnew()
    this.#managersSent = JSON.stringify(managers)
    this.#budgetsSent = []
    this.#routedSent = 'null'
    this.#sequence = 1
    const specs: Specs = new Map()
    const assigned = [...view.tasksOfNode(this.#node)]
    const set = assigned.map((task) => this.#toAssignedTask(view, task, specs))
    const updates = {
      ...this.#payloadUpdates(view),
      ...this.#catalogUpdate(),
      ...this.#budgetUpdate(),
      ...this.#retentionUpdate(),
      ...this.#routedUpdate(view),
    }
    // With all namespace ids, the worker can delete the logs of removed namespaces.
    const namespaces = Array.from(view.namespaces(), ({ id }) => id)
    return {
      type: 'complete',
      appliesTo: 0,
      resultsIn: this.#sequence,
      set,
      checksSpecs: true,
      remove: [],
      ...updates,
      namespaces,
      managers,
    }
  }

  /**
   * What changed for the worker since the last message; undefined when nothing did.
   * @param changed Ids of the node's tasks that were written or deleted since then. Default: all its tasks are compared.
   */
  difference(view: StoreView, managers: readonly ManagerAddress[], changed = this.#allIds(view)): Assignments | undefined {
    assert(this.#sequence > 0, 'the full set is sent before any difference')
    const set: AssignedTask[] = []
    const remove: string[] = []
    const specs: Specs = new Map()
    for (const id of changed) {
      const task = view.taskById(id)
      if (task !== undefined && this.#sent.get(id) !== task.desired) set.push(this.#toAssignedTask(view, task, specs))
      if (task === undefined && this.#sent.has(id)) remove.push(id)
    }
    for (const id of remove) this.#sent.delete(id)
    const newManagers = this.#newManagers(managers)
    const updates = {
      ...this.#payloadUpdates(view),
      ...this.#catalogUpdate(),
      ...this.#budgetUpdate(),
      ...this.#retentionUpdate(),
      ...(this.isRoutedPlanStale && this.#routedUpdate(view)),
      ...(this.removedNamespaces.length > 0 && { dropNamespaces: this.removedNamespaces.splice(0) }),
    }
    const isQuiet = set.length === 0 && remove.length === 0 && Object.keys(updates).length === 0
    if (isQuiet && newManagers === undefined) return undefined
    const appliesTo = this.#sequence++
    return {
      type: 'incremental',
      appliesTo,
      resultsIn: this.#sequence,
      set,
      remove,
      ...updates,
      ...(newManagers && { managers: newManagers }),
    }
  }

  #allIds(view: StoreView): ReadonlySet<string> {
    return new Set([...Array.from(view.tasksOfNode(this.#node), taskId), ...this.#sent.keys()])
  }

  #toAssignedTask(view: StoreView, task: Task, specs: Specs): AssignedTask {
    const spec = view.spec(task.service, task.specVersion)
    assert(spec !== undefined, 'a spec is kept while a task refers to it')
    const assigned = specs.get(spec) ?? specToSend(view, task, spec)
    specs.set(spec, assigned)
    const id = taskId(task)
    this.#sent.set(id, task.desired)
    return {
      id,
      service: task.service,
      serviceName: spec.name,
      slot: task.slot,
      createdAtMs: task.createdAtMs,
      desired: task.desired,
      ...(isTerminal(task.observed) && { ended: task.observed }),
      ...(ownVolumesOfTask(view, task).length > 0 && { hasSlotVolumes: true }),
      ...assigned,
      spec: withRoutedAddresses(view, task, assigned.spec),
    }
  }

  /** The next pieces of secrets and configs to send, and the ids to drop. Call again until the result is empty. */
  #payloadUpdates(view: StoreView): PayloadUpdates {
    const needed = payloadsNeeded(view, this.#node)
    const dropConfigs = this.#configs.dropped(needed.config)
    const { drop: dropSecrets, pieces: secrets } = this.#secrets.next(
      view,
      needed.secret,
      payloadsPerMessageBytes,
      this.#decryptSecret,
    )
    const availableBytes = payloadsPerMessageBytes - sizeOf(secrets)
    const configs = this.#configs.next(needed.config, availableBytes, (id) => view.config(id)?.data).map(copied)
    return {
      ...(secrets.length > 0 && { secrets }),
      ...(dropSecrets.length > 0 && { dropSecrets }),
      ...(configs.length > 0 && { configs }),
      ...(dropConfigs.length > 0 && { dropConfigs }),
    }
  }

  #catalogUpdate(): Pick<Assignments, 'routes'> {
    const routes = this.#nextCatalogUpdate()
    return routes === undefined ? {} : { routes }
  }

  #retentionUpdate(): Pick<Assignments, 'retention'> {
    const retention = this.#nextRetention()
    return retention === undefined ? {} : { retention }
  }

  #budgetUpdate(): Pick<Assignments, 'budgets'> {
    const [sent, budgets] = [this.#budgetsSent, this.#budgets()]
    this.#budgetsSent = budgets
    return budgets === sent || budgets.length + sent.length === 0 ? {} : { budgets }
  }

  #routedUpdate(view: StoreView): Pick<Assignments, 'routedPlan'> {
    const [sent, routedPlan] = [this.#routedSent, routedPlanOf(view, this.#node) ?? null]
    this.#routedSent = JSON.stringify(routedPlan)
    this.isRoutedPlanStale = false
    return this.#routedSent === sent ? {} : { routedPlan }
  }

  #newManagers(managers: readonly ManagerAddress[]): readonly ManagerAddress[] | undefined {
    const text = JSON.stringify(managers)
    if (text === this.#managersSent) return undefined
    this.#managersSent = text
    return managers
  }
}

/**
 * An agent in this process receives the same buffers and overwrites them after use, so it must not get the record's own bytes.
 */
function copied(piece: AssignedPayload): AssignedPayload {
  return piece.data === undefined ? piece : { ...piece, data: Uint8Array.from(piece.data) }
}

/** Ids of the secrets and configs used by this node's tasks, excluding tasks that have ended or are being stopped. */
function payloadsNeeded(view: StoreView, node: string): Readonly<Record<PayloadKind, ReadonlySet<string>>> {
  const needed = { secret: new Set<string>(), config: new Set<string>() }
  // Each share counts the node's tasks of one service version.
  for (const { service, specVersion, meantToRun } of view.sharesOfNode(node)) {
    if (meantToRun === 0) continue
    const spec = view.spec(service, specVersion)
    for (const { id } of spec?.task.secrets ?? []) needed.secret.add(id)
    for (const { id } of spec?.task.configs ?? []) needed.config.add(id)
  }
  return needed
}

function sizeOf(payloads: readonly AssignedPayload[]): number {
  return sumBy(payloads, ({ data }) => data?.length ?? 0)
}

function specToSend(view: StoreView, task: Task, spec: ResolvedServiceSpec): Pick<AssignedTask, 'spec' | 'labelled'> {
  const labelled = labelledParts(spec.task)
  return {
    spec: withEngineNetworks(view, withScheduledTime(view, task, withServiceValues(spec))),
    ...(labelled.length > 0 && { labelled }),
  }
}

/** Workers have no network records, so a container's assignment carries the engine settings of its networks. */
function withEngineNetworks(view: StoreView, task: AssignedTask['spec']): AssignedTask['spec'] {
  if (!isContainer(task)) return task
  const networks = task.networks.map((ref) => {
    const engine = view.network(ref.id)?.engine
    return engine === undefined ? ref : { ...ref, engine }
  })
  return { ...task, networks }
}

/** Passes a scheduled job's due time as an ordinary environment variable. */
function withScheduledTime(view: StoreView, { service, specVersion }: Task, spec: AssignedTask['spec']): AssignedTask['spec'] {
  const forMs = view.service(service)?.runs?.find((run) => run.specVersion === specVersion)?.scheduledForMs
  return forMs === undefined ? spec : { ...spec, env: { ...spec.env, SKEIN_SCHEDULED_FOR: new Date(forMs).toISOString() } }
}
