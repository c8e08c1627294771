/**
 * Helpers for updating nodes, secrets and configs through the Docker API. A client sends the full set of labels, with the object
 * version that it last read.
 */

type Labels = Readonly<Record<string, string>>

/** The change that turns one set of labels into the other. Null removes a label. */
export function labelChange(was: Labels, wanted: Labels): Record<string, string | null> {
  return { ...Object.fromEntries(Object.keys(was).map((name) => [name, null])), ...wanted }
}

/**
 * Runs the updates of each object one at a time. skein's calls for these objects take no version, so the server compares it
 * first. The queue ensures that of two updates with the same version, only the first succeeds.
 */
export class UpdateQueue {
  readonly #last = new Map<string, Promise<unknown>>()

  async take(id: string, update: () => Promise<unknown>): Promise<void> {
    const queued = (this.#last.get(id) ?? Promise.resolve()).then(update, update)
    this.#last.set(id, queued)
    try {
      await queued
    } finally {
      if (this.#last.get(id) === queued) this.#last.delete(id)
    }
  }
}
