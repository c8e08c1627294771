import { missingSinceRestore, wordsOfUses } from '../../protocol/store/nouns/blob/queries.js'
import type { View } from '../../protocol/store/view.js'

/** Names the images and files that restored tables need, and that the backup did not hold. Pure. */
export function missingWords(view: View): readonly string[] {
  return wordsOfUses(missingSinceRestore(view))
}
