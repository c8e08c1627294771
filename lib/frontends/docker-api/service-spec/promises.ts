/**
 * Warns about, or rejects, a Docker client's write that would have surprising effects on skein-only settings. A spec's "promises"
 * are the data behind each mount and the access rules (`guards`) on each route. Traefik labels are checked too, because only
 * `skein stack deploy` turns them into routes. Pure.
 */
import { parseRule } from '../../../features/stacks/compose/traefik/traefik-labels.js'
import { describeMountSource } from '../../../model/data/storage-locations.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { promisesOf } from '../../../model/spec/spec-promises.js'
import { routeKey } from '../../../model/traffic/http-route.js'
import { invalidSpecError } from '../../../model/validate.js'
import { isCopy, mayBeSameComposeMount } from './preserve-mounts.js'

/** The stack file loader creates no routes from a Traefik rule with more matches than this. */
const matchesMax = 1_000

/** Warns a client that sends a whole spec about mounts whose data changes, and about routes, which it cannot change. */
export function promiseWarnings(was: ServiceSpec, now: ServiceSpec): readonly string[] {
  if (was.task.mounts === undefined && now.routes === undefined) return []
  const [before, after] = [promisesOf(was), promisesOf(now)]
  const ofMounts = before.mounts.flatMap(({ target, data, tie }) => {
    const next = after.mounts.find((each) => each.target === target)
    if (next?.data !== data) return `${now.name}: ${target} no longer shows ${data}${next ? `, but ${next.data}` : ''}`
    // `tie` says whether the tasks stay on the node that has the data (`bound`), accept any node's data (`shared`), or neither.
    return next.tie === tie ? [] : `${now.name}: ${data} at ${target} was ${tie}, and is now ${next.tie}`
  })
  if (after.routes.length === 0) return ofMounts
  const routes = after.routes
    .map(({ key, guards }) => `${key} (${Object.keys(guards).join(', ') || 'no access rule'})`)
    .join(', ')
  const hint = "Docker's clients send no x-skein-routes, so change routes and access rules with `skein stack deploy`"
  return [...ofMounts, `${now.name} keeps its routes as they are: ${routes}; ${hint}`]
}

/**
 * Warns if this service bind-mounts a folder while other services of the stack write to an uploaded copy of it, so that they do
 * not share the data.
 */
export function splitFolderWarnings({ name, task }: ServiceSpec, stack: readonly ServiceSpec[]): readonly string[] {
  const copies = stack.flatMap((other) => (other.name === name ? [] : (other.task.mounts ?? []).filter(isCopy)))
  return (task.mounts ?? []).flatMap((mount) => {
    const copy = copies.find((each) => mayBeSameComposeMount(each, mount))
    if (copy === undefined) return []
    return `${name}: ${mount.target} shows ${describeMountSource(mount)}, and other services have ${describeMountSource(copy)}; to share that copy, use \`skein stack deploy\``
  })
}

/**
 * Rejects a change to Traefik labels from which routes were created. Only the stack file loader reads those labels, so the change
 * would be stored but have no effect.
 * @param stack The stack's services. A router may use the middlewares of any of them.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function rejectStaleRoutes(was: ServiceSpec, now: ServiceSpec, stack: readonly ServiceSpec[]): void {
  const changed = changedRouteLabels(was, now)
  if (changed.length === 0) return
  for (const routed of [was, ...stack].filter(isRoutedByLabels)) {
    const used = middlewaresOf(routed, stack)
    const label = changed.find((name) => routed === was || used.has(/^traefik\.http\.middlewares\.([^.]+)/.exec(name)?.[1] ?? ''))
    if (label === undefined) continue
    const message = `skein has made the routes of ${routed.name} from Traefik's labels, and they would not follow the change of ${label}; deploy the file with \`skein stack deploy\``
    throw invalidSpecError('Labels', message, undefined)
  }
}

/** Warns that a new Traefik rule creates no route. A user would expect one if the stack's other routes came from labels. */
export function unroutedWarnings(
  was: ServiceSpec | undefined,
  now: ServiceSpec,
  stack: readonly ServiceSpec[],
): readonly string[] {
  const rules = changedRouteLabels(was, now).filter((name) => name.endsWith('.rule') && routeLabelsOf(now).has(name))
  if (rules.length === 0 || !stack.some(isRoutedByLabels)) return []
  return [`${now.name} gets no route or access rule from ${rules.join(', ')}; only \`skein stack deploy\` reads Traefik's labels`]
}

export function changedRouteLabels(was: ServiceSpec | undefined, now: ServiceSpec): readonly string[] {
  const [before, after] = [was ? routeLabelsOf(was) : new Map<string, string>(), routeLabelsOf(now)]
  return [...new Set([...after.keys(), ...before.keys()])].filter((name) => before.get(name) !== after.get(name))
}

function routeLabelsOf({ labels, task }: ServiceSpec): ReadonlyMap<string, string> {
  const all = Object.entries({ ...task.container?.labels, ...labels })
  return new Map(
    all.flatMap(([name, value]) => (/^traefik\.(?:enable$|http\.)/i.test(name) ? [[name.toLowerCase(), value]] : [])),
  )
}

/** False if the labels are only for the user's own Traefik. */
function isRoutedByLabels(spec: ServiceSpec): boolean {
  const keys = new Set(spec.routes?.map(routeKey))
  const bound = (matches: number): void => {
    if (matches > matchesMax)
      throw invalidSpecError('Labels', `a rule of ${spec.name} has more than ${matchesMax} matches`, undefined)
  }
  const rules = keys.size === 0 ? [] : [...routeLabelsOf(spec)].filter(([name]) => name.endsWith('.rule'))
  return rules.some(([, rule]) => parseRule(rule, bound)?.some((route) => keys.has(routeKey(route))))
}

/** The names of the middlewares that a service's routers use, also through chains. */
function middlewaresOf(spec: ServiceSpec, stack: readonly ServiceSpec[]): ReadonlySet<string> {
  const listed = (specs: readonly ServiceSpec[], prefix: string): readonly string[] =>
    specs
      .flatMap((each) => [...routeLabelsOf(each)])
      .filter(([name]) => name.startsWith(prefix) && /\.middlewares(?:\[\d+\])?$/.test(name))
      .flatMap(
        ([, list]) =>
          list
            .toLowerCase()
            .replace(/@\w+/g, '')
            .match(/[^\s,]+/g) ?? [],
      )
  const used = new Set(listed([spec], 'traefik.http.routers.'))
  for (const name of used) for (const member of listed(stack, `traefik.http.middlewares.${name}.chain.`)) used.add(member)
  return used
}
