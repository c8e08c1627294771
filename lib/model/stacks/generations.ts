/**
 * Secrets and configs are immutable. When a stack changes the data of `NAME`, a deploy creates `NAME-2`, then `NAME-3`. These are
 * the generations of `NAME`, and a label on each records the original name.
 */

import type { PayloadKind } from '../data/payload.js'
import type { ServiceSpec } from '../spec/service.js'
import { type Route, secretsOfCertificate, secretsOfRoutes } from '../traffic/http-route.js'
import { generationLabel, generationOf, stackLabel } from './stack-label.js'

interface Named {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
}

const nameLengthMax = 64

/** The stack's existing generations of a secret or config, newest first. */
export function generationsOf<Current extends Named>(desired: Named, current: readonly Current[]): readonly Current[] {
  return current
    .filter(({ name, labels }) => (labels[generationLabel] ?? name) === desired.name)
    .filter(({ labels }) => labels[stackLabel] === desired.labels[stackLabel])
    .sort((a, b) => generationOf(b) - generationOf(a))
}

/** An external name may belong to a stack that has changed the data since. It then means the generation which that stack uses. */
export function presentGeneration<Stored extends Named>(
  kind: PayloadKind,
  name: string,
  stored: readonly Stored[],
  services: readonly { readonly spec: ServiceSpec }[],
): Stored | undefined {
  const { labels } =
    stored.find((each) => each.name === name) ?? stored.find((each) => each.labels[generationLabel] === name) ?? {}
  if (labels?.[stackLabel] === undefined) return undefined
  const generations = generationsOf({ name, labels }, stored)
  const used = services.flatMap(({ spec }) => (spec.labels?.[stackLabel] === labels[stackLabel] ? namesUsed(spec, kind) : []))
  return generations.find((each) => used.includes(each.name)) ?? generations[0]
}

/** The first name after the newest generation that is not in `taken`. */
export function nextName(first: string, newest: Named, taken: ReadonlySet<string>): string {
  for (let number = generationOf(newest) + 1; ; number++) {
    const suffix = `-${number}`
    const name = `${first.slice(0, nameLengthMax - suffix.length)}${suffix}`
    if (!taken.has(name)) return name
  }
}

export function asGeneration<Desired extends Named>(desired: Desired, name: string): Desired {
  return name === desired.name ? desired : { ...desired, name, labels: { ...desired.labels, [generationLabel]: desired.name } }
}

/** Maps generations to the name of their first. Two generations of one secret or config keep their own names. */
export function firstNames(generations: readonly Named[]): ReadonlyMap<string, string> {
  const firsts = generations.map(({ name, labels }) => labels[generationLabel] ?? name)
  const isAlone = (first: string) => firsts.indexOf(first) === firsts.lastIndexOf(first)
  return new Map(firsts.flatMap((first, at) => (isAlone(first) ? [[(generations[at] as Named).name, first] as const] : [])))
}

/** The names of the secrets or configs that a spec uses. */
export function namesUsed({ task, routes }: ServiceSpec, kind: PayloadKind): readonly string[] {
  return (task[`${kind}s`] ?? []).map(nameIn).concat(kind === 'secret' ? secretsOfRoutes(routes) : [])
}

/** Points a spec at other generations. The tasks find the files at the same paths as before. */
export function withGenerations(inputSpec: ServiceSpec, kind: PayloadKind, names: ReadonlyMap<string, string>): ServiceSpec {
  const routes = kind === 'secret' ? inputSpec.routes?.map((route) => withUsers(withCertificate(route, names), names)) : undefined
  const spec = routes === undefined ? inputSpec : { ...inputSpec, routes }
  const uses = spec.task[`${kind}s`]?.map((use) => {
    const first = nameIn(use)
    const name = names.get(first) ?? first
    return name === first ? use : { [kind]: name, target: first, ...(typeof use !== 'string' && { ...use, [kind]: name }) }
  })
  return uses === undefined ? spec : { ...spec, task: { ...spec.task, [`${kind}s`]: uses } }
}

function withCertificate(route: Route, names: ReadonlyMap<string, string>): Route {
  const [secret, keySecret] = secretsOfCertificate(route.tls).map((name) => names.get(name) ?? name)
  return secret === undefined ? route : { ...route, tls: { secret, ...(keySecret !== undefined && { keySecret }) } }
}

function withUsers(route: Route, names: ReadonlyMap<string, string>): Route {
  const { basicAuth } = route
  return basicAuth ? { ...route, basicAuth: { ...basicAuth, secret: names.get(basicAuth.secret) ?? basicAuth.secret } } : route
}

function nameIn(use: string | { readonly secret: string } | { readonly config: string }): string {
  if (typeof use === 'string') return use
  return 'secret' in use ? use.secret : use.config
}
