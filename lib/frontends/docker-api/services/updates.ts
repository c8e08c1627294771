/** Docker updates a node, a secret or a config by sending all its labels with the version that it has seen. */

type Labels = Readonly<Record<string, string>>

/** The change that turns one set of labels into the other. Null removes a label. */
export function labelChange(was: Labels, wanted: Labels): Record<string, string | null> {
  return { ...Object.fromEntries(Object.keys(was).map((name) => [name, null])), ...wanted }
}

/**
 * skein's calls for these objects take no version, so the server compares it first. Updates of one object take turns, so that of
 * two with the same version only the first succeeds.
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
