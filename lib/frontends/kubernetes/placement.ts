/**
 * Exports a service's placement rules as Kubernetes affinities and topology spread constraints. `with` and `apartFrom` name the
 * services with which it must, or must not, share a node. For a rule that cannot be exported, `draft.note` records a message for
 * the user, and returns undefined.
 */

import { type ConstraintAttribute, parseConstraints, parseSpread } from '../../model/spec/constraints.js'
import { isLabelKey, isLabelValue, unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { StringMap } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'

const hostname = 'kubernetes.io/hostname'
const nodeLabels = {
  hostname,
  name: hostname,
  os: 'kubernetes.io/os',
  arch: 'kubernetes.io/arch',
  id: undefined,
  role: undefined,
}

/** @param beside The labels of the pods with which this pod shares a claim. */
export function placementOf(
  draft: ExportDraft,
  app: ExportedService,
  apps: ReadonlyMap<string, ExportedService>,
  beside: StringMap | undefined,
): object {
  const { spread, maxPerNode, with: partners = [], apartFrom = [] } = app.resolved.placement
  const labelsOf = (names: readonly string[], at: string): StringMap[] =>
    names.flatMap((name): StringMap[] => {
      const other = apps.get(name) ?? draft.note(app, at, `${name} is not part of this export`)
      return other === undefined ? [] : [draft.labels(other.name)]
    })
  const near = [...(beside ? [beside] : []), ...labelsOf(partners, 'placement.with')]
  // The scheduler looks for one pod that matches all terms of an affinity.
  if (near.length > 1)
    draft.note(app, 'placement.with', 'a pod can follow only one other service or shared claim, so the first applies')
  const apart = [...(maxPerNode === 1 ? [draft.labels(app.name)] : []), ...labelsOf(apartFrom, 'placement.apartFrom')]
  const matchExpressions = unlessEmpty(expressionsOf(draft, app))
  const constraints = parseSpread(spread).flatMap((attribute) => {
    const topologyKey = keyOf(attribute) ?? draft.note(app, 'placement.spread', "Kubernetes' nodes have no such label")
    return topologyKey ?? []
  })
  return {
    affinity: unlessEmpty({
      nodeAffinity: matchExpressions && required({ nodeSelectorTerms: [{ matchExpressions }] }),
      podAffinity: onOneNode(near.slice(0, 1)),
      podAntiAffinity: onOneNode(apart),
    }),
    topologySpreadConstraints: unlessEmpty(
      [...new Set(constraints)].map((topologyKey) => ({
        maxSkew: 1,
        topologyKey,
        whenUnsatisfiable: 'ScheduleAnyway',
        labelSelector: { matchLabels: draft.labels(app.name) },
      })),
    ),
  }
}

function expressionsOf(draft: ExportDraft, app: ExportedService): readonly object[] {
  return parseConstraints(app.resolved.placement.constraints).flatMap(({ text, attribute, equal, value: lower }) => {
    const key = keyOf(attribute)
    // Kubernetes compares labels with their case.
    const value = attribute.name === 'label' ? text.slice(text.length - lower.length) : lower
    if (key === undefined || !isLabelValue(value))
      return draft.note(app, 'placement.constraints', `${text}: left out, because Kubernetes' nodes have no such label`) ?? []
    if (attribute.name !== 'os' && attribute.name !== 'arch' && equal)
      draft.note(app, 'placement.constraints', `the pods wait until a node has the label ${key}=${value}`)
    return { key, operator: equal ? 'In' : 'NotIn', values: [value] }
  })
}

function keyOf(attribute: ConstraintAttribute): string | undefined {
  if (attribute.name !== 'label') return nodeLabels[attribute.name]
  return isLabelKey(attribute.label) ? attribute.label : undefined
}

function onOneNode(selectors: readonly StringMap[]): object | undefined {
  return (
    unlessEmpty(selectors) &&
    required(selectors.map((matchLabels) => ({ labelSelector: { matchLabels }, topologyKey: hostname })))
  )
}

function required(rule: object): object {
  return { requiredDuringSchedulingIgnoredDuringExecution: rule }
}
