import { shortDigest } from '../model/blob.js'
import { missingSinceRestore } from '../store/nouns/blob/queries.js'
import type { View } from '../store/view.js'

/** Names the images and files that restored tables need, and that the backup did not hold. Pure. */
export function missingWords(view: View): readonly string[] {
  const words = missingSinceRestore(view).map(({ blob: { digest, namespace }, image, service }) => {
    const what = image === undefined ? `files ${shortDigest(digest)}` : `image ${image}`
    return `${what}${service === undefined ? '' : ` of service ${service}`}${namespace === undefined ? '' : ` in namespace ${namespace}`}`
  })
  return [...new Set(words)].sort()
}
