/**
 * Reads services for the Docker API, and translates their specs to Docker's form. The docker CLI polls while it waits, so
 * translations are cached for each service version.
 */
import { isSkeinError } from '../../../base/errors.js'
import { defaultNetwork } from '../../../model/traffic/network.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { DockerApiDeps } from '../route.js'
import { type ReferenceTargets, withIds } from '../service-spec/references.js'
import { toDocker } from '../service-spec/translate.js'
import type { TranslatedService } from './present-service.js'

/** Bounds the cache. Removed services are otherwise evicted only when a client lists all services. */
const retainedMax = 5_000

type Translated = Omit<TranslatedService, 'service'>

const byDeps = new WeakMap<DockerApiDeps, ServiceTranslator>()

/** All resources of one server share the translations. */
export function serviceTranslatorOf(deps: DockerApiDeps): ServiceTranslator {
  const translator = byDeps.get(deps) ?? new ServiceTranslator(deps)
  byDeps.set(deps, translator)
  return translator
}

class ServiceTranslator {
  /** Tracks the updates that a docker CLI may be waiting for, so that it does not miss a rollback. */
  readonly awaited = new AwaitedUpdates()
  readonly #deps: DockerApiDeps
  readonly #byId = new Map<string, Translated & { readonly state: string }>()

  constructor(deps: DockerApiDeps) {
    this.#deps = deps
  }

  /** @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
  async get(ref: string): Promise<TranslatedService> {
    const { reads, cluster } = this.#deps
    const [translated] = await this.#translated([await reads.get(`service ${ref}`, () => cluster.services.get(ref))])
    return translated as TranslatedService
  }

  /** Undefined if the service has been removed. */
  async find(id: string): Promise<TranslatedService | undefined> {
    return await this.get(id).catch((error: unknown) => {
      if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return undefined
      throw error
    })
  }

  async list(fits: (service: Service) => boolean = () => true): Promise<readonly TranslatedService[]> {
    const { reads, cluster } = this.#deps
    const { items } = await reads.get('services', () => cluster.services.list())
    const ids = new Set(items.map(({ id }) => id))
    for (const id of this.#byId.keys()) if (!ids.has(id)) this.#byId.delete(id)
    return await this.#translated(items.filter(fits))
  }

  async #translated(services: readonly Service[]): Promise<readonly TranslatedService[]> {
    const known = services.map((service) => {
      const cached = this.#byId.get(service.id)
      return cached?.state === cacheKeyOf(service) ? cached : undefined
    })
    const missing = services.filter((_, index) => known[index] === undefined)
    const directory = await this.#referenceTargetsFor(missing)
    return services.map((service, index) => ({ ...(known[index] ?? this.#translate(service, directory)), service }))
  }

  #translate(service: Service, directory: ReferenceTargets): Translated {
    const { id, spec, previous, desired } = service
    const names = spec.task.container?.networkMode ? [] : spec.task.networks?.length ? spec.task.networks : [defaultNetwork.name]
    const translated = {
      state: cacheKeyOf(service),
      spec: withIds(toDocker(service), directory),
      previous: previous && withIds(toDocker({ spec: previous, desired }), directory),
      networks: names.flatMap((name) => directory.networks.find((network) => network.name === name) ?? []),
    }
    if (this.#byId.size >= retainedMax) this.#byId.delete(this.#byId.keys().next().value as string)
    this.#byId.set(id, translated)
    return translated
  }

  /** An object cannot be removed while a service uses it, so its id holds for the whole version. */
  async #referenceTargetsFor(services: readonly Service[]): Promise<ReferenceTargets> {
    const { reads, cluster, rights } = this.#deps
    const tasks = services.flatMap(({ spec, previous = spec }) => [spec.task, previous.task])
    const wantsSecrets = tasks.some((task) => task.secrets) && (await rights()).seesValues
    const [networks, secrets, configs] = await Promise.all([
      tasks.length > 0 ? reads.get('networks', () => cluster.networks.list()) : undefined,
      wantsSecrets ? reads.get('secrets', () => cluster.secrets.list()).catch(unlessForbidden) : undefined,
      tasks.some((task) => task.configs) ? reads.get('configs', () => cluster.configs.list()).catch(unlessForbidden) : undefined,
    ])
    return { networks: networks?.items ?? [], secrets: secrets?.items ?? [], configs: configs?.items ?? [] }
  }
}

/** An autoscaler changes the count without a new version. */
function cacheKeyOf({ version, desired }: Service): string {
  return `${version} ${desired}`
}

/** A worker's own key reads services, but no secrets and no configs. */
function unlessForbidden(error: unknown): undefined {
  if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throw error
}

/** Bounds the set, because an id stays in it if its client stops polling. */
const awaitedMax = 5_000

/**
 * Prevents the docker CLI from reporting success for an update that was rolled back. While it waits, it alternately inspects the
 * service and lists its up-to-date tasks. A rollback that needs no new task can happen between the two requests, and the CLI
 * would then mistake the old tasks for the new ones.
 */
class AwaitedUpdates {
  /** The services that were last inspected during an update. */
  readonly #ids = new Set<string>()

  inspected({ id, rollout }: Service): void {
    this.#ids.delete(id)
    if (rollout === undefined || rollout.endedAt !== undefined || rollout.rollback?.isAutomatic) return
    if (this.#ids.size >= awaitedMax) this.#ids.delete(this.#ids.values().next().value as string)
    this.#ids.add(id)
  }

  /** True from a failed update until the next inspection. No task counts as up to date meanwhile. */
  hasUnseenRollback({ id, rollout }: Service): boolean {
    return rollout?.rollback?.isAutomatic === true && this.#ids.has(id)
  }
}
