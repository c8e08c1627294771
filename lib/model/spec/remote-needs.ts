/**
 * A remote driver runs tasks in another system, such as Kubernetes. These checks find the parts of a spec that it cannot support,
 * so that a deploy is refused before it changes anything.
 */

import { type Abilities, driverOf, unmetNeeds } from '../nodes/driver-abilities.js'
import type { PolicyViolation } from '../tenants/isolation.js'
import type { InNamespace } from '../tenants/namespace.js'
import { defaultNetwork } from '../traffic/network.js'
import type { ServiceSpec } from './service.js'

type Named = Pick<ServiceSpec, 'name' | 'task'>

const exportHint = 'use another driver, or move the whole stack with `skein stack export --kubernetes`'

/**
 * Lists each unsupported field with the reason.
 * @param can The driver's abilities.
 * @param others The services of the same namespace. The list may include the spec itself.
 */
export function remoteDriverViolations(
  spec: Named,
  can: Abilities,
  others: readonly Named[],
  owner: InNamespace = {},
): PolicyViolation[] {
  const { task } = spec
  const lacks = unmetNeeds({ ...task, ...owner, networks: task.networks?.map((name) => ({ name })) }, can)
  const unresolved = namesUsed(spec, others).map(({ path, name }) => ({
    path,
    why: `the ${driverOf(task)} driver does not resolve the service name ${name}; give the address of a route or a published port; or else ${exportHint}`,
  }))
  return [...lacks.map(withHint), ...unresolved]
}

/** For an image that a deploy would build, or that is in the built-in registry. */
export function ownImageViolation({ task }: Named): PolicyViolation {
  const reason = `the ${driverOf(task)} driver cannot run ${task.image}, which only skein has; name a registry in \`image\``
  return { path: 'task.image', why: `${reason}; or else ${exportHint}` }
}

function withHint({ path, why }: PolicyViolation): PolicyViolation {
  // A check that needs a command has a simpler fix, which comes first.
  const hasHint = path === 'task.ready.command' || path === 'task.health.command'
  return { path, why: `${why}; ${hasHint ? 'or else ' : ''}${exportHint}` }
}

/**
 * Finds environment variables and arguments that use another service's name as a host name. Names inside files or images are not
 * detected.
 */
function namesUsed({ name: own, task }: Named, others: readonly Named[]): { readonly path: string; readonly name: string }[] {
  const networks = task.networks ?? [defaultNetwork.name]
  const names = new Set(others.flatMap((other) => (other.name === own ? [] : hostNamesOf(other, networks))))
  const texts = [
    ...Object.entries(task.env ?? {}).map(([key, text]) => ({ path: `task.env.${key}`, text: `${key}=${text}` })),
    { path: 'task.command', text: [...(task.container?.entrypoint ?? []), ...(task.command ?? [])].join(' ') },
  ]
  return texts.flatMap(({ path, text }) => {
    const name = hostsIn(text).find((host) => names.has(host))
    return name === undefined ? [] : { path, name }
  })
}

function hostNamesOf({ name, task }: Named, networks: readonly string[]): readonly string[] {
  const shared = (task.networks ?? [defaultNetwork.name]).filter((each) => networks.includes(each))
  if (shared.length === 0) return []
  const aliases = Object.entries(task.container?.aliases ?? {}).flatMap(([network, own]) => (shared.includes(network) ? own : []))
  return [name, ...aliases].map((each) => each.toLowerCase())
}

/**
 * Matches hosts in URLs, in `host:port`, and after keys such as `HOST=`. A bare word does not count, so `POSTGRES_USER=db`
 * passes. Each repetition is bounded, which keeps the search linear.
 */
const hostForms = [
  /:\/\/(?:[^\s/@]{0,256}@)?([-\w.]{1,253})(?=$|[\s/?#,;'")]|:\d{1,5}(?![^\s/]{0,256}@))/g,
  /(?:^|[\s=,;('"])([-\w.]{1,253}):\d{2,5}(?=$|[\s/,;'")])/g,
  /(?:host|hostname|server|addr|address)s?[= ]([-\w.]{1,253})(?=$|[\s,;'"])/gi,
]

export function hostsIn(text: string): readonly string[] {
  return hostForms.flatMap((form) => Array.from(text.matchAll(form), ([, host = '']) => host.toLowerCase()))
}
