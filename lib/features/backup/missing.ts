import { describeBlobUses, missingSinceRestore } from '../../protocol/store/resources/blob/queries.js'
import type { StoreView } from '../../protocol/store/view.js'

/** Names the images and files that restored tables need, and that the backup did not hold. Pure. */
export function missingBlobWarnings(view: StoreView): readonly string[] {
  return describeBlobUses(missingSinceRestore(view))
}
