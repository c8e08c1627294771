/**
 * Frees a namespace's quota for a new secret or config (a payload) by deleting outdated ones. A payload's value never changes, so
 * a stack stores each new value as another generation. Generations that only earlier deploys need can be evicted. Pure.
 */

import type { PayloadHead, PayloadKind } from '../../../../model/data/payload.js'
import { generationLabel, generationOf, stackLabel } from '../../../../model/stacks/stack-label.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { labelBytes } from '../namespace/demand.js'
import { canReclaimHistory, dropHistoryOf, lastUsesIn, stillUsed } from '../namespace/history.js'
import { fitsQuota } from '../namespace/quotas.js'

/**
 * The payloads of stacks that a later generation has replaced and that are no longer in use. The least recently used comes first.
 */
export function evictablePayloads(
  view: StoreView,
  namespace: string,
  kind: PayloadKind,
): readonly { readonly id: string; readonly name: string; readonly sizeBytes: number }[] {
  // Older managers do not evict, so this needs a feature level that all managers support.
  if (!canReclaimHistory(view)) return []
  const all = [...view[`${kind}sIn`](namespace)].filter(({ labels }) => labels[stackLabel] !== undefined)
  // All generations of one secret or config in a stack have the same lineage.
  const lineageOf = ({ name, labels }: PayloadHead): string => `${labels[stackLabel]} ${labels[generationLabel] ?? name}`
  const newest = new Map(all.sort((a, b) => generationOf(a) - generationOf(b)).map((each) => [lineageOf(each), each]))
  // By id, when the last deploy or service version that needed the payload was replaced. `stillUsed` if one still needs it.
  const uses = lastUsesIn(view, namespace)
  return all
    .filter((each) => newest.get(lineageOf(each)) !== each && uses.get(each.id) !== stillUsed)
    .sort((a, b) => (uses.get(a.id) ?? 0) - (uses.get(b.id) ?? 0))
    .map((each) => ({
      id: each.id,
      name: each.name,
      sizeBytes: ('sealed' in each ? each.sealed : each.data).length + labelBytes(each.labels),
    }))
}

/**
 * Evicts payloads, and the history that refers to them, until another one of `sizeBytes` fits the quotas or none is left to
 * evict.
 */
export function reclaimPayloads(draft: StoreDraft, namespace: string | undefined, kind: PayloadKind, sizeBytes: number): void {
  const { tables } = draft
  const hasCapacity = (): boolean =>
    fitsQuota(tables, namespace, `${kind}s`, 1) && fitsQuota(tables, namespace, `${kind}Bytes`, sizeBytes)
  if (namespace === undefined || hasCapacity()) return
  for (const { id } of evictablePayloads(tables, namespace, kind)) {
    dropHistoryOf(draft, namespace, new Set([id]))
    draft.write({ kind, key: id, record: undefined })
    if (hasCapacity()) return
  }
}
