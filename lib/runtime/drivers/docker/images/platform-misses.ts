/**
 * Remembers that a digest has no image for a platform. A digest's content never changes, and each further look would count against
 * the registry's pull limit, for every replica and every restart.
 */
import { messageOf } from '../../../../base/errors.js'

/** How Docker's two image stores and Podman report it. */
const noSuchPlatform =
  /no matching manifest|no match for platform|not match the specified platform|not provide the specified platform|no image found in/
const missesMax = 1_000

export class PlatformMisses {
  readonly #misses = new Map<string, { readonly error: unknown }>()

  /** `error` is that of the pull, or undefined if it has delivered the image of another platform. */
  get(key: string): { readonly error: unknown } | undefined {
    return this.#misses.get(key)
  }

  /** Ignores an error that may pass. */
  record(key: string, error?: unknown): void {
    if (error !== undefined && !noSuchPlatform.test(messageOf(error))) return
    if (this.#misses.size >= missesMax) this.#misses.clear()
    this.#misses.set(key, { error })
  }
}
