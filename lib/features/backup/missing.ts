import { describeBlobUses, missingSinceRestore } from '../../protocol/store/resources/blob/queries.js'
import type { StoreView } from '../../protocol/store/view.js'

/** Warnings about the images and files that the restored cluster state refers to, but that the backup did not contain. Pure. */
export function missingBlobWarnings(view: StoreView): readonly string[] {
  return describeBlobUses(missingSinceRestore(view))
}
