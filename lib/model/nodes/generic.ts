/**
 * Generic resources, as in Docker Swarm, are countable resources of a node, such as GPUs. The leader schedules by their counts,
 * and each node assigns the individual ids to its tasks.
 */
import * as v from 'valibot'
import { checkSchema, integerInRange, listOf, mapOf, plainData, refine, text, textOr } from '../validate.js'

/** What one task reserves, by kind. `all` is everything that its node has of the kind, and at least one. */
export type GenericNeeds = Readonly<Record<string, number | 'all'>>
/** How many of each kind a node has. */
export type GenericCounts = Readonly<Record<string, number>>
/** The ids of a node's or a task's resources, by kind. */
export type GenericIds = Readonly<Record<string, readonly string[]>>

/** Containers get the resources of this kind as device requests. */
export const gpuKind = 'gpu'

const kindsMax = 16
/** A task's ids of one kind must fit into one environment variable, which Linux limits to 128 KiB. */
const countMax = 1_000

const kind = text(/^[a-z][-_a-z0-9]{0,62}$/, 'a kind such as gpu: 1 to 63 small letters, digits, - and _, first a letter')
const count = integerInRange(1, countMax, 'whole resources')
const ids = refine(
  listOf(text(/^[-\w.:/=@]{1,128}$/, 'an id of 1 to 128 letters, digits and - _ . : / = @'), countMax, 'ids'),
  (list) => list.length > 0 && new Set(list).size === list.length,
  'at least one id, and no id twice',
)
const fewKinds = (map: object): boolean => Object.keys(map).length <= kindsMax
const expectedKinds = `at most ${kindsMax} kinds`

/** @internal */
export const genericNeedsSchema = refine(mapOf(kind, textOr(text(/^all$/, '"all" or a number'), count)), fewKinds, expectedKinds)
/** @internal */
export const genericCountsSchema = refine(mapOf(kind, count), fewKinds, expectedKinds)
const declaredSchema = refine(
  mapOf(
    kind,
    v.lazy((input): typeof ids | typeof count => (Array.isArray(input) ? ids : count)),
  ),
  fewKinds,
  expectedKinds,
)

/** Validates what a node declares. A count of n stands for the ids 0 to n - 1. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function declaredIds(value: unknown, path: string): GenericIds {
  const declared = Object.entries(checkSchema(declaredSchema, plainData(value, path), path))
  return Object.fromEntries(
    declared.map(([name, input]) => [
      name,
      typeof input === 'number' ? Array.from({ length: input }, (_, at) => `${at}`) : input,
    ]),
  )
}

/** Looks up own properties only, because a kind may be called `constructor`. */
export function ofKind<Value>(byKind: Readonly<Record<string, Value>> | undefined, name: string): Value | undefined {
  return byKind !== undefined && Object.hasOwn(byKind, name) ? byKind[name] : undefined
}

/** How many of a kind a task takes on a node that has `offered` of them. */
export function amountOf(need: number | 'all' = 0, offered = 0): number {
  return need === 'all' ? Math.max(1, offered) : need
}

/** The first kind of which a node has too few for all these tasks. Each entry is a task's needs, with the number of such tasks. */
export function scarceKindOf(
  offered: GenericCounts | undefined,
  tasks: Iterable<readonly [GenericNeeds | undefined, number]>,
): string | undefined {
  const taken = new Map<string, number>()
  for (const [needs, tasksCount] of tasks) {
    for (const [name, need] of needs === undefined ? [] : Object.entries(needs)) {
      const has = ofKind(offered, name) ?? 0
      const sum = (taken.get(name) ?? 0) + amountOf(need, has) * tasksCount
      if (sum > has) return name
      taken.set(name, sum)
    }
  }
  return undefined
}

/** The variables by which a task learns its ids. A container has Swarm's variable too, and sees only its own GPUs. */
export function genericVariables(own: GenericIds, { isContainer }: { readonly isContainer: boolean }): Record<string, string> {
  const variables: Record<string, string> = {}
  for (const [name, list] of Object.entries(own)) {
    variables[`SKEIN_RESOURCE_${name.toUpperCase().replaceAll('-', '_')}`] = list.join(',')
    if (isContainer) variables[`DOCKER_RESOURCE_${name.toUpperCase()}`] = list.join(',')
    else if (name === gpuKind) variables.CUDA_VISIBLE_DEVICES = list.join(',')
  }
  return variables
}
