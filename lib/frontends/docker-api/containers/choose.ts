/**
 * Selects the containers that a Docker API request refers to, by the filters of `docker ps` or by a name or id in the path. Each
 * skein task appears as one container. No I/O happens here.
 */
import { badRequest, DockerError } from '../errors.js'
import type { DockerFilters } from '../filters.js'
import { type ApiContainer, labelsOf } from './identity.js'
import { healthOf, imageIdOf, imageOf, mountsOf, networksOf, portsOf } from './present.js'

export const containerFilterTerms = [
  'ancestor',
  'before',
  'expose',
  'exited',
  'health',
  'id',
  'isolation',
  'is-task',
  'label',
  'name',
  'network',
  'publish',
  'since',
  'status',
  'volume',
] as const

type Term = (typeof containerFilterTerms)[number]

const forms: Partial<Readonly<Record<Term, RegExp>>> = {
  status: /^(?:created|restarting|running|removing|paused|exited|dead)$/,
  health: /^(?:starting|healthy|unhealthy|none)$/,
  exited: /^-?\d+$/,
  publish: /^\d+(?:-\d+)?(?:\/\w+)?$/,
  expose: /^\d+(?:-\d+)?(?:\/\w+)?$/,
}

export interface ContainerQuery {
  readonly filters: DockerFilters<Term>
  readonly all: boolean
  /** The newest ones of any state. 0: no limit. */
  readonly limit: number
  /** The ids of the networks, by name. */
  readonly networks: ReadonlyMap<string, string>
}

/** Newest first. @throws {DockerError} 400, 404 */
export function filterContainers(
  containers: readonly ApiContainer[],
  { filters, all, limit, networks }: ContainerQuery,
): readonly ApiContainer[] {
  for (const term of containerFilterTerms)
    for (const value of filters.values(term))
      if (forms[term]?.test(value) === false) throw badRequest(`invalid filter '${term}=${value}'`)
  if (filters.flag('is-task') === false) return []
  const sorted = containers.toSorted(
    (a, b) => b.task.createdAt.getTime() - a.task.createdAt.getTime() || b.task.slot - a.task.slot,
  )
  const positionsOf = (term: 'before' | 'since') =>
    filters.values(term).map((ref) => sorted.indexOf(resolveContainerRef(sorted, ref)))
  const showsAll = all || limit > 0 || filters.values('status').length > 0
  const found = sorted
    .slice(Math.max(-1, ...positionsOf('before')) + 1, Math.min(sorted.length, ...positionsOf('since')))
    .filter((container) => (showsAll || container.state === 'running') && passes(container, filters, networks))
  return limit > 0 ? found.slice(0, limit) : found
}

/**
 * Finds a container by name, id or id prefix, as Docker does. Also accepts a skein task id, or a replica name such as `web.1`,
 * which selects its running container or else its newest.
 * @throws {DockerError} 400, 404
 */
export function resolveContainerRef(containers: readonly ApiContainer[], input: string): ApiContainer {
  const ref = input.replace(/^\//, '')
  const named = containers.find(({ name, task }) => ref === name || ref === task.id)
  const inSlot = containers.filter(({ task }) => task.name === ref).sort((a, b) => b.task.generation - a.task.generation)
  const found = named ?? inSlot.find(({ state }) => state === 'running') ?? inSlot[0]
  if (found !== undefined) return found
  const [only, second] = containers.filter(({ id }) => ref !== '' && id.startsWith(ref))
  if (second !== undefined) throw badRequest(`multiple IDs found with provided prefix: ${ref}`)
  if (only === undefined) throw new DockerError(404, `No such container: ${input}`)
  return only
}

function passes(container: ApiContainer, filters: DockerFilters<Term>, networks: ContainerQuery['networks']): boolean {
  const { id, name, state, task } = container
  const hasPort = (side: 'PrivatePort' | 'PublicPort') => (range: string) => {
    const [, from, to = from, protocol = 'tcp'] = /^(\d+)(?:-(\d+))?(?:\/(\w+))?$/.exec(range) ?? []
    return portsOf(container).some((port) => port.Type === protocol && port[side] >= Number(from) && port[side] <= Number(to))
  }
  return (
    filters.prefix('id', id) &&
    filters.exact('status', state) &&
    filters.pattern('name', name, `/${name}`) &&
    (filters.values('label').length === 0 || filters.labels('label', labelsOf(container))) &&
    filters.exact('health', healthOf(container)) &&
    filters.exact('isolation', 'default') &&
    filters.some('exited', (code) => state === 'exited' && (task.exitCode ?? 0) === Number(code)) &&
    filters.some('ancestor', (image) => runsImage(container, image)) &&
    filters.some('network', (ref) => networksOf(container).some((each) => each === ref || networks.get(each)?.startsWith(ref))) &&
    filters.some('volume', (ref) =>
      mountsOf(container).some((mount) => [mount.Name, mount.Source, mount.Destination].includes(ref)),
    ) &&
    filters.some('publish', hasPort('PublicPort')) &&
    filters.some('expose', hasPort('PrivatePort'))
  )
}

function runsImage(container: ApiContainer, requested: string): boolean {
  const tagged = (image: string): string => (/:[^/]*$/.test(image) ? image : `${image}:latest`)
  const [own, id] = [imageOf(container), imageIdOf(container)]
  if (requested.includes('@')) return id !== '' && requested.endsWith(`@${id}`)
  return tagged(own.replace(/@.*/, '')) === tagged(requested) || (requested.length >= 12 && id.includes(requested))
}
