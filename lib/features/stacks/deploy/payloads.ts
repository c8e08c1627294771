/**
 * Plans and cleans up the secrets and configs ("payloads") of a deploy. When the data of one changes, the deploy stores it under
 * a new name, as a new "generation". Older generations are kept for as long as a rollback may need them.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { PayloadKind } from '../../../model/data/payload.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import { asGeneration, generationsOf, namesUsed, nextName, presentGeneration } from '../../../model/stacks/generations.js'
import type { Stack, StackConfig } from '../../../model/stacks/loaded-stack.js'
import { generationLabel, stackLabel } from '../../../model/stacks/stack-label.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Secret } from '../../../protocol/contract/data/payloads.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { type ConfigPlan, configPlan } from '../compose/config-plan.js'
import { releasesOver } from '../releases.js'
import { isOvertaken } from '../run/place-in-line.js'

type Stored = Pick<Secret, 'id' | 'name' | 'labels'>

export interface PayloadPlan extends Pick<ConfigPlan<Stored>, 'create' | 'relabel'> {
  /** Maps the name that the file gives to the generation that holds the file's data. */
  readonly names: ReadonlyMap<string, string>
  /** The other generations. */
  readonly outdated: readonly Stored[]
  /** What no service uses now: the other generations, oldest first for each name, and then what the files no longer name. */
  readonly unused: readonly string[]
  /** Warnings about services outside the stack that still use an outdated generation. */
  readonly warnings: readonly string[]
}

/** @throws {SkeinError} ERR_SKEIN_ALREADY_EXISTS if a name belongs to someone else, ERR_SKEIN_NOT_FOUND for a missing external one */
export async function planPayloads(
  flow: Workflow,
  kind: PayloadKind,
  stack: Stack,
  services: readonly Service[],
  { isRollback = false }: { readonly isRollback?: boolean },
): Promise<PayloadPlan> {
  const { cluster } = flow
  const declared = stack[`${kind}s`]
  const isNeeded = declared.length > 0 || stack.services.some((spec) => namesUsed(spec, kind).length > 0)
  const stored: readonly Stored[] = isNeeded ? (await cluster[`${kind}s`].list({}, flow.call)).items : []
  const taken = new Set([...stored, ...declared].map(({ name }) => name))
  const names = new Map<string, string>()
  // The leader has chosen the generations of a rollback.
  for (const name of new Set(isRollback ? [] : stack.services.flatMap((spec) => namesUsed(spec, kind)))) {
    const present = declared.some((own) => own.name === name) ? undefined : presentGeneration(kind, name, stored, services)
    if (present !== undefined) names.set(name, present.name)
  }
  rejectMissing(kind, stack, new Set([...taken, ...names.keys()]))
  const inUse = new Set(services.flatMap(({ spec }) => namesUsed(spec, kind)))
  const retained: (Stored & StackConfig)[] = []
  const outdated: Stored[] = []
  for (const payload of declared) {
    const generations = generationsOf(payload, stored)
    // After a rollback, the generation in use is not the newest.
    const candidates = generations.filter(({ name }, index) => index === 0 || inUse.has(name))
    const matches = await Promise.all(candidates.map(({ id }) => hasSameData(flow, { kind, id }, payload.data)))
    const same = candidates[matches.indexOf(true)]
    const [newest] = generations
    const namesake = newest === undefined ? stored.find(({ name }) => name === payload.name) : undefined
    if (namesake !== undefined) throw nameTakenError(kind, namesake)
    const name = same?.name ?? (newest === undefined ? payload.name : nextName(payload.name, newest, taken))
    taken.add(name)
    names.set(payload.name, name)
    if (same !== undefined) retained.push({ ...same, data: payload.data })
    outdated.push(...generations.filter((each) => each !== same))
  }
  const desired = declared.map((payload) => asGeneration(payload, names.get(payload.name) ?? payload.name))
  const { create, relabel } = configPlan(retained, { name: stack.name, configs: desired })
  const named = new Set([...names.keys(), ...stack.services.flatMap((spec) => namesUsed(spec, kind))])
  const dropped = stored.filter(
    ({ name, labels }) => labels[stackLabel] === stack.name && !named.has(labels[generationLabel] ?? name),
  )
  const unused = [...dropped, ...outdated].flatMap(({ name }) => (inUse.has(name) ? [] : name)).reverse()
  const others = services.filter(({ spec }) => spec.labels?.[stackLabel] !== stack.name && !isOneOff(spec))
  const warnings = outdated.flatMap(({ name, labels }) => {
    const users = others.flatMap(({ spec }) => (namesUsed(spec, kind).includes(name) ? spec.name : []))
    const hint = `deploy their stacks again, or update them to ${names.get(labels[generationLabel] ?? name)}`
    return users.length === 0 ? [] : `${kind} ${name} has been replaced, but these services keep it: ${users.join(', ')}; ${hint}`
  })
  return { create, relabel, names, outdated, unused, warnings }
}

/** Removes the outdated generations that no kept version of these services and no kept release needs, and returns their names. */
export async function removeOutdated(
  flow: Workflow,
  kind: PayloadKind,
  stack: string,
  { outdated }: PayloadPlan,
  services: readonly Service[],
  write: Call,
): Promise<readonly string[]> {
  if (outdated.length === 0) return []
  const { cluster } = flow
  const needed = new Set(
    services.flatMap(({ spec, previous = spec }) => [spec, previous].flatMap((each) => namesUsed(each, kind))),
  )
  for (const { id, rollout } of services) {
    // A service without a rollout has no kept versions.
    const versions = rollout === undefined ? [] : await cluster.services.versions(id, flow.call)
    for (const name of versions.flatMap((version) => version[`${kind}s`])) needed.add(name)
  }
  const history = await releasesOver(flow.calls).history(stack, flow.call)
  for (const name of history.items.flatMap((release) => release[`${kind}s`])) needed.add(name)
  const removed: string[] = []
  for (const { id, name } of outdated.filter((each) => !needed.has(each.name))) {
    try {
      await cluster[`${kind}s`].remove(id, write)
      removed.push(name)
    } catch (error) {
      if (isOvertaken(error)) break
      // A service of another stack uses it, or another deploy was faster.
      if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && !isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    }
  }
  return removed
}

async function hasSameData(
  { cluster, call }: Workflow,
  { kind, id }: { readonly kind: PayloadKind; readonly id: string },
  data: Uint8Array,
): Promise<boolean> {
  if (kind === 'secret') return await cluster.secrets.matches(id, data, call)
  return Buffer.compare((await cluster.configs.get(id, call)).data, data) === 0
}

function rejectMissing(kind: PayloadKind, { services }: Stack, known: ReadonlySet<string>): void {
  for (const spec of services) {
    const missing = namesUsed(spec, kind).find((name) => !known.has(name))
    if (missing === undefined) continue
    const message = `${spec.name}: the cluster has no ${kind} ${missing}; create it with \`skein ${kind} create ${missing} FILE\`; nothing was changed`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind, ref: missing })
  }
}

function nameTakenError(kind: PayloadKind, { name, labels }: Stored): SkeinError {
  const original = labels[generationLabel] ?? name
  const cause =
    original === name ? 'is there, and not of this stack; use it by `external: true`, or' : `is a later version of ${original};`
  const message = `${kind} ${name} ${cause} give yours another \`name\`; nothing was changed`
  return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind, name })
}
