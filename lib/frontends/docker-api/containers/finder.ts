/** Looks up containers for the Docker API, which presents each task in the cluster as a container. */
import { isSkeinError } from '../../../base/errors.js'
import { DockerError } from '../errors.js'
import type { ApiRequest, DockerApiDeps } from '../route.js'
import { serviceTranslatorOf } from '../services/service-translator.js'
import { listTasks } from '../services/tasks.js'
import { resolveContainerRef } from './choose.js'
import { type ApiContainer, containerOf } from './identity.js'

export class ContainerFinder {
  readonly #deps: DockerApiDeps
  /**
   * Task ids from the last listing, by full and short container id. Tools inspect every listed container, and this avoids listing
   * all tasks again for each one.
   */
  #listed = new Map<string, string>()

  constructor(deps: DockerApiDeps) {
    this.#deps = deps
  }

  all(): Promise<readonly ApiContainer[]> {
    const deps = this.#deps
    return deps.reads.get('containers', async () => {
      const [tasks, services] = await Promise.all([listTasks(deps), serviceTranslatorOf(deps).list()])
      const byId = new Map(services.map((translated) => [translated.service.id, translated]))
      const containers = tasks.flatMap((task) => containerOf(task, byId.get(task.service)) ?? [])
      this.#listed = new Map(containers.flatMap(({ id, task }) => [id, id.slice(0, 12)].map((key) => [key, task.id])))
      return containers
    })
  }

  /** @throws {DockerError} 400, 404 */
  async find({ ref, call }: Pick<ApiRequest, 'ref' | 'call'>): Promise<ApiContainer> {
    const listed = this.#listed.get(ref)
    if (listed === undefined) return resolveContainerRef(await this.all(), ref)
    const task = await this.#deps.cluster.tasks.get(listed, call).catch(undefinedIfNotFound)
    const container = task && containerOf(task, await serviceTranslatorOf(this.#deps).find(task.service))
    if (container === undefined) throw new DockerError(404, `No such container: ${ref}`)
    return container
  }
}

export function undefinedIfNotFound(error: unknown): undefined {
  if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return undefined
  throw error
}
