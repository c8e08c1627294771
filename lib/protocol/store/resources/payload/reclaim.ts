/** Makes room for a new secret or config by dropping the earlier values that only old releases need. Pure. */

import type { PayloadHead, PayloadKind } from '../../../../model/data/payload.js'
import { generationLabel, generationOf, stackLabel } from '../../../../model/stacks/stack-label.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { labelBytes } from '../namespace/demand.js'
import { canReclaimHistory, dropHistoryOf, lastUsesIn, stillUsed } from '../namespace/history.js'
import { fitsQuota } from '../namespace/quotas.js'

/** A stack's values that a later generation has replaced, and that no live work needs. Oldest first. */
export function dispensablePayloads(
  view: StoreView,
  namespace: string,
  kind: PayloadKind,
): readonly { readonly id: string; readonly name: string; readonly sizeBytes: number }[] {
  if (!canReclaimHistory(view)) return []
  const all = [...view[`${kind}sIn`](namespace)].filter(({ labels }) => labels[stackLabel] !== undefined)
  const lineOf = ({ name, labels }: PayloadHead): string => `${labels[stackLabel]} ${labels[generationLabel] ?? name}`
  const newest = new Map(all.sort((a, b) => generationOf(a) - generationOf(b)).map((each) => [lineOf(each), each]))
  const uses = lastUsesIn(view, namespace)
  return all
    .filter((each) => newest.get(lineOf(each)) !== each && uses.get(each.id) !== stillUsed)
    .sort((a, b) => (uses.get(a.id) ?? 0) - (uses.get(b.id) ?? 0))
    .map((each) => ({
      id: each.id,
      name: each.name,
      sizeBytes: ('sealed' in each ? each.sealed : each.data).length + labelBytes(each.labels),
    }))
}

export function reclaimPayloads(draft: StoreDraft, namespace: string | undefined, kind: PayloadKind, sizeBytes: number): void {
  const { tables } = draft
  const hasCapacity = (): boolean =>
    fitsQuota(tables, namespace, `${kind}s`, 1) && fitsQuota(tables, namespace, `${kind}Bytes`, sizeBytes)
  if (namespace === undefined || hasCapacity()) return
  for (const { id } of dispensablePayloads(tables, namespace, kind)) {
    dropHistoryOf(draft, namespace, new Set([id]))
    draft.write({ kind, key: id, record: undefined })
    if (hasCapacity()) return
  }
}
