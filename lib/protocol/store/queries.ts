/** Resolves a user's reference (a name, an id or an id prefix) to an object. Pure. */

import { SkeinError } from '../../base/errors.js'
import type { Config } from '../../model/data/config.js'
import type { PayloadKind } from '../../model/data/payload.js'
import type { Secret } from '../../model/data/secret.js'
import type { Node } from '../../model/nodes/node.js'
import type { Service } from '../../model/spec/service.js'
import { type Task, taskId } from '../../model/tasks/task.js'
import { secretsOfRoutes } from '../../model/traffic/http-route.js'
import type { Network } from '../../model/traffic/network.js'
import { retainedRoutes } from '../../model/traffic/served.js'
import type { NamespaceView } from './namespace-view.js'
import { steadyTaskOf } from './resources/task/task-counts.js'
import type { StoreView } from './view.js'

/** The shortest id prefix accepted. A shorter prefix could match another id by chance. */
export const idPrefixLengthMin = 6
const isLikeId = new RegExp(`^[0-9a-z]{${idPrefixLengthMin},12}$`)
/** The most candidates that the error for an ambiguous reference lists. */
const candidatesMax = 10

/** By id, name or unique id prefix. @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS with the candidates */
export function findNode(view: Pick<StoreView, 'node' | 'nodeByName' | 'nodes'>, ref: string): Node {
  const exact = view.node(ref)
  if (exact !== undefined) return exact
  const named = view.nodeByName(ref)
  if (named !== undefined && !isLikeId.test(ref)) return named
  // Nodes choose their own names. A name that is also a prefix of another node's id must be reported as ambiguous.
  const begun = startingWith(view.nodes(), ref, idOf).filter((node) => node !== named)
  return onlyOne('node', ref, named === undefined ? begun : [named, ...begun], idOf)
}

/** By id, name or unique id prefix. @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
export function findService(view: NamespaceView, ref: string): Service {
  const exact = view.service(ref) ?? view.serviceByName(ref)
  return exact ?? onlyOne('service', ref, startingWith(view.services(), ref, idOf), idOf)
}

/** By id, name or unique id prefix. @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
export function findSecret(view: NamespaceView, ref: string): Secret {
  const exact = view.secret(ref) ?? view.secretByName(ref)
  return exact ?? onlyOne('secret', ref, startingWith(view.secrets(), ref, idOf), idOf)
}

/** By id, name or unique id prefix. @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
export function findConfig(view: NamespaceView, ref: string): Config {
  const exact = view.config(ref) ?? view.configByName(ref)
  return exact ?? onlyOne('config', ref, startingWith(view.configs(), ref, idOf), idOf)
}

/**
 * Services whose present spec gives this secret or config to its tasks, or puts them on this network. A secret also counts if one
 * of the service's routes uses it.
 */
export function servicesUsing(view: StoreView, kind: PayloadKind | 'network', id: string): readonly Service[] {
  return [...view.services()].filter(
    (service) =>
      view.spec(service.id, service.specVersion)?.task[`${kind}s`].some((used) => used.id === id) ||
      (kind === 'secret' &&
        secretsOfRoutes([...(service.spec.routes ?? []), ...retainedRoutes(service.served)]).some(
          (name) => view.secretByName(name, service.namespace)?.id === id,
        )),
  )
}

/** By id, name or unique id prefix. @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
export function findNetwork(view: NamespaceView, ref: string): Network {
  const exact = view.network(ref) ?? view.networkByName(ref)
  return exact ?? onlyOne('network', ref, startingWith(view.networks(), ref, idOf), idOf)
}

/**
 * By id, by `service.slot` (the newest attempt there; the service by name or id), or by unique id prefix.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS
 */
export function findTask(view: NamespaceView, ref: string): Task {
  const exact = view.taskById(ref) ?? taskByName(view, ref)
  return exact ?? onlyOne('task', ref, startingWith(view.tasks(), ref, taskId), taskId)
}

/**
 * The newest task of a slot (one replica of a service). A task that is still running takes precedence over a replacement that a
 * rollback has abandoned.
 */
export function newestTask(view: NamespaceView, service: string, slot: number): Task | undefined {
  const tasks = [...view.tasksOfSlot(service, slot)]
  return steadyTaskOf(tasks) ?? tasks.at(-1)
}

/** `web.1`; a removed service's tasks keep its name while they end. */
export function taskName(view: StoreView, task: Task): string {
  const name = view.service(task.service)?.spec.name ?? view.spec(task.service, task.specVersion)?.name ?? task.service
  return `${name}.${task.slot}`
}

/** Every manager, ids ascending. */
export function managersOf(view: StoreView): readonly Node[] {
  return [...view.nodes()].filter((node) => node.role === 'manager')
}

function taskByName(view: NamespaceView, ref: string): Task | undefined {
  const parts = /^(.+)\.(\d{1,9})$/.exec(ref)
  if (parts === null) return undefined
  const service = view.serviceByName(parts[1] as string) ?? view.service(parts[1] as string)
  return service && newestTask(view, service.id, Number(parts[2]))
}

function startingWith<T>(items: Iterable<T>, ref: string, idOf: (item: T) => string): readonly T[] {
  // Short references never match ids. Otherwise the name of a deleted service could select, and remove, another service.
  return ref.length < idPrefixLengthMin ? [] : [...items].filter((item) => idOf(item).startsWith(ref))
}

function onlyOne<T>(kind: string, ref: string, found: readonly T[], idOf: (item: T) => string): T {
  const [first] = found
  if (first === undefined) {
    throw new SkeinError(
      'ERR_SKEIN_NOT_FOUND',
      `${kind} ${JSON.stringify(ref)}: no name, id or beginning of an id (${idPrefixLengthMin} characters or more) like this; list the ${kind}s`,
      { kind, ref },
    )
  }
  if (found.length === 1) return first
  const candidates = found.slice(0, candidatesMax).map(idOf)
  const more = found.length > candidates.length ? `, and ${found.length - candidates.length} more` : ''
  const message = `${kind} ${JSON.stringify(ref)}: may be any of ${candidates.join(', ')}${more}; give more of the id`
  throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { kind, ref, candidates })
}

function idOf(item: { readonly id: string }): string {
  return item.id
}
