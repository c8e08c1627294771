/** The Docker API's `/tasks` routes: list and inspect. */
import { isSkeinError } from '../../../base/errors.js'
import { modeName } from '../../../model/spec/mode.js'
import { isTerminal, parseTaskId, taskStates } from '../../../model/tasks/task.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { badRequest, notFound } from '../errors.js'
import { type ApiRoute, type DockerApiDeps, json, route } from '../route.js'
import { desiredStateOf, dockerTaskName, presentTask } from './present-task.js'
import { serviceTranslatorOf } from './service-translator.js'
import { dockerTaskId, ownTaskId } from './task-id.js'

const terms = ['id', 'name', 'service', 'node', 'label', 'desired-state', '_up-to-date', 'runtime'] as const

export function taskRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  const { cluster } = deps
  const services = serviceTranslatorOf(deps)
  return [
    route('GET /tasks', async ({ query, call }) => {
      const filters = query.filters(terms)
      const unknown = filters.values('desired-state').find((state) => !(taskStates as readonly string[]).includes(state))
      if (unknown !== undefined) throw badRequest(`Invalid desired-state filter: '${unknown}'`)
      const nodes = await Promise.all(filters.values('node').map(async (ref) => (await cluster.nodes.get(ref, call)).id))
      const refs = filters.values('service')
      const lists = await Promise.all((refs.length === 0 ? [undefined] : refs).map((ref) => listTasks(deps, ref)))
      const tasks = [...new Map(lists.flat().map((task) => [task.id, task])).values()]
      // The services are read last, so that they show every rollback that the tasks do.
      const named = await (refs.length === 0 ? services.list() : Promise.all(refs.map((ref) => services.get(ref))))
      const byId = new Map(named.map((translated) => [translated.service.id, translated]))
      const unplaced = new Set(tasks.filter(awaitsNode).map(({ service }) => service))
      // The docker CLI sends `_up-to-date` while it waits for an update. No task passes it after an automatic rollback that the
      // client has not seen yet, or the client would mistake the old tasks for the new ones.
      const fits = (task: Task): boolean => {
        const translated = byId.get(task.service)
        // Docker's command reads a global job's nodes from its first list of tasks, and would await a missing node for ever.
        const isEarly = unplaced.has(task.service) && modeName(translated?.service.spec.mode) === 'global-job'
        return (
          (nodes.length === 0 || nodes.includes(task.node ?? '')) &&
          filters.some('id', (id) => dockerTaskId(task).startsWith(id)) &&
          filters.some('name', (name) => dockerTaskName(task, translated).startsWith(name)) &&
          filters.labels('label', translated?.service.spec.labels ?? {}) &&
          filters.exact('desired-state', desiredStateOf(task, translated)) &&
          filters.some(
            '_up-to-date',
            () => task.current && !isEarly && !(translated && services.awaited.hasUnseenRollback(translated.service)),
          ) &&
          filters.exact('runtime', 'container')
        )
      }
      const found = tasks.filter(fits)
      const addressOf = await deps.addresses.of(found)
      return json(found.map((task) => presentTask(task, byId.get(task.service), addressOf(task))))
    }),
    route('GET /tasks/{id}', async ({ ref }) => {
      const task = await findTask(deps, ref)
      const addressOf = await deps.addresses.of([task])
      return json(presentTask(task, await services.find(task.service), addressOf(task)))
    }),
  ]
}

function awaitsNode({ current, node, observed }: Task): boolean {
  return current && node === undefined && !isTerminal(observed)
}

/** @param service A name or an id. Default: all services. */
export async function listTasks({ cluster, reads }: DockerApiDeps, service?: string): Promise<readonly Task[]> {
  const key = service === undefined ? 'tasks' : `tasks ${service}`
  return (await reads.get(key, () => cluster.tasks.list(service === undefined ? {} : { service }))).items
}

/**
 * Finds a task by Docker's id, by the start of that id, by its name `web.1.ID`, or by skein's id.
 * @throws {DockerError} 404, or 400 if several tasks fit
 */
export async function findTask(deps: DockerApiDeps, ref: string): Promise<Task> {
  const id = parseTaskId(ref) === undefined ? ownTaskId(ref.slice(ref.lastIndexOf('.') + 1)) : ref
  if (id !== undefined)
    return await deps.cluster.tasks.get(id).catch((error: unknown) => {
      throw isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') ? notFound('task', ref) : error
    })
  const found = /^[0-9a-z]+$/.test(ref) ? (await listTasks(deps)).filter((task) => dockerTaskId(task).startsWith(ref)) : []
  if (found.length > 1) throw badRequest(`task ${ref} is ambiguous (${found.length} matches found)`)
  if (found[0] === undefined) throw notFound('task', ref)
  return found[0]
}
