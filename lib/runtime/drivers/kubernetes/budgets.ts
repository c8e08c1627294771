/**
 * Makes `kubectl drain` respect a service's `minRunning`. Each such service gets a PodDisruptionBudget, which selects its serving
 * pods (running and healthy) by a label. While such pods exist, the peer's own pod gets a budget too, because they only last as
 * long as it does.
 */
import { messageOf } from '../../../base/errors.js'
import { isTransientApiError, type KubernetesApi, retryMs, statusOf } from './api.js'
import { uniqueName } from './pod-names.js'
import { budgetOf, type OwnerRef, peerBudgetOf, servingLabel } from './task-objects.js'

interface Listed {
  readonly items: readonly { readonly metadata: { readonly name: string; readonly ownerReferences?: readonly OwnerRef[] } }[]
}

interface Serving {
  readonly service: string
  readonly isServing: boolean
}

const group = 'apis/policy/v1'
const resource = 'poddisruptionbudgets'

export class DisruptionBudgets {
  readonly #api: KubernetesApi
  readonly #peer: Promise<OwnerRef>
  readonly #onTrouble: (reason: string | undefined) => void
  #desired: ReadonlyMap<string, number> = new Map()
  #written = this.#desired
  /** The labels that are still to be written, by pod. They wait here until their service has a budget. */
  readonly #labels = new Map<string, Serving>()
  /** The services of the pods that have served and have not ended. */
  readonly #served = new Map<string, string>()
  #isPeerNeeded = false
  #isWorking = false

  constructor(api: KubernetesApi, peer: Promise<OwnerRef>, onTrouble: (reason: string | undefined) => void) {
    this.#api = api
    this.#peer = peer
    this.#onTrouble = onTrouble
  }

  set(minRunning: ReadonlyMap<string, number>): void {
    this.#desired = minRunning
    this.#update()
  }

  setServing(pod: string, serving: Serving): void {
    this.#labels.set(pod, serving)
    if (serving.isServing) this.#served.set(pod, serving.service)
    if (this.#desired.has(serving.service)) this.#update()
  }

  forget(pod: string): void {
    this.#labels.delete(pod)
    if (this.#served.delete(pod) && this.#isPeerNeeded) this.#update()
  }

  #update(): void {
    const isPeerNeeded = [...this.#served.values()].some((service) => this.#desired.has(service))
    // A new map object makes `#work` write the budgets again.
    if (isPeerNeeded !== this.#isPeerNeeded) this.#desired = new Map(this.#desired)
    this.#isPeerNeeded = isPeerNeeded
    void this.#work()
  }

  /**
   * Writes budgets and labels until none are outstanding. Even a denied write is retried, so that a permission takes effect as
   * soon as an operator grants it.
   */
  async #work(): Promise<void> {
    if (this.#isWorking) return
    this.#isWorking = true
    for (let failures = 0; this.#written !== this.#desired || this.#dueLabels().length > 0;) {
      try {
        if (this.#written !== this.#desired) await this.#writeBudgets(this.#desired)
        for (const [pod, serving] of this.#dueLabels()) await this.#writeLabel(pod, serving)
      } catch (error) {
        if (!isTransientApiError(error)) this.#onTrouble(troubleOf(error))
        if (!(await this.#api.pause(retryMs(failures++, error)))) return
      }
    }
    this.#isWorking = false
    this.#onTrouble(undefined)
  }

  #dueLabels(): readonly (readonly [string, Serving])[] {
    return [...this.#labels].filter(([, { service }]) => this.#desired.has(service))
  }

  async #writeBudgets(desired: ReadonlyMap<string, number>): Promise<void> {
    const peer = await this.#peer
    const budgets = [...desired].map(([service, count]) => budgetOf(service, count, peer))
    if (this.#isPeerNeeded) {
      await this.#writeLabel(peer.name, { service: peer.uid, isServing: true })
      budgets.push(peerBudgetOf(peer))
    }
    const apply = {
      group,
      contentType: 'application/apply-patch+yaml',
      query: { fieldManager: `skein-${peer.uid}`, force: 'true' },
    }
    for (const body of budgets) await this.#api.call('PATCH', `${resource}/${body.metadata.name}`, { ...apply, body })
    // If no budgets are wanted, the service account needs no permission for them.
    const listed = await this.#api.call<Listed>('GET', resource, { group }).catch(ignoring(desired.size === 0 ? [403, 404] : []))
    for (const { name, ownerReferences = [] } of listed?.items.map(({ metadata }) => metadata) ?? [])
      if (ownerReferences.some(({ uid }) => uid === peer.uid) && !budgets.some(({ metadata }) => metadata.name === name))
        await this.#api.call('DELETE', `${resource}/${name}`, { group }).catch(ignoring([404]))
    this.#written = desired
  }

  async #writeLabel(pod: string, serving: Serving): Promise<void> {
    const body = { metadata: { labels: { [servingLabel]: serving.isServing ? uniqueName(serving.service) : null } } }
    await this.#api.call('PATCH', `pods/${pod}`, { contentType: 'application/merge-patch+json', body }).catch(ignoring([404]))
    if (this.#labels.get(pod) === serving) this.#labels.delete(pod)
  }
}

function troubleOf(error: unknown): string {
  const rights = `the Role of the peer's account needs create, patch, list and delete on ${resource} (policy), and patch on pods`
  return `kubectl drain ignores minRunning: ${/ cannot \w+ resource /.test(messageOf(error)) ? rights : messageOf(error)}`
}

function ignoring(statuses: readonly number[]): (error: unknown) => undefined {
  return (error) => {
    if (!statuses.includes(statusOf(error) ?? 0)) throw error
  }
}
