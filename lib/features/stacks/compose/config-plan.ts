import { isDeepStrictEqual } from 'node:util'
import type { StackConfig } from '../../../model/stacks/loaded-stack.js'
import { namespaceLabel } from './deploy-plan.js'

/** What a deploy does with configs before it creates or updates the services. */
export interface ConfigPlan<Current> {
  readonly create: readonly StackConfig[]
  /** Existing configs with the same data but different labels. A null value removes a label. */
  readonly relabel: readonly { readonly current: Current; readonly labels: Readonly<Record<string, string | null>> }[]
  /** Existing configs with different data. Config data is immutable, so the new data need another name. */
  readonly differing: readonly Current[]
  /** Existing configs that do not belong to this stack. These block the deploy. */
  readonly taken: readonly Current[]
}

/**
 * Compares the cluster's configs with those that a stack file defines.
 * @advanced Use `stacks.plan` to see what a deploy would change, and `stacks.deploy` to apply it.
 * @param current The cluster's configs, at least those with the desired names.
 */
export function configPlan<Current extends StackConfig>(
  current: readonly Current[],
  desired: { readonly name: string; readonly configs: readonly StackConfig[] },
): ConfigPlan<Current> {
  const create: StackConfig[] = []
  const relabel: { current: Current; labels: Readonly<Record<string, string | null>> }[] = []
  const differing: Current[] = []
  const taken: Current[] = []
  const byName = new Map(current.map((config) => [config.name, config]))
  for (const config of desired.configs) {
    const existing = byName.get(config.name)
    if (existing === undefined) create.push(config)
    // `namespaceLabel` is Docker's label for the stack's name. It is unrelated to skein's namespaces.
    else if (existing.labels[namespaceLabel] !== desired.name) taken.push(existing)
    else if (Buffer.compare(existing.data, config.data) !== 0) differing.push(existing)
    else if (!isDeepStrictEqual({ ...existing.labels }, { ...config.labels })) {
      const gone = Object.keys(existing.labels).filter((key) => !Object.hasOwn(config.labels, key))
      relabel.push({ current: existing, labels: { ...Object.fromEntries(gone.map((key) => [key, null])), ...config.labels } })
    }
  }
  return { create, relabel, differing, taken }
}
