/** The lines of `Raft.step` that leave messages of earlier terms aside, and the same lines with one type let through. */
export const staleReturn = `        this.#respondToStale(m)
        return
      }
      if (this.#shouldIgnore(m)) return
      this.#handleHigherTerm(m)`

export function stalePassing(type) {
  return `        this.#respondToStale(m)
        if (m.type !== '${type}') return
      } else {
        if (this.#shouldIgnore(m)) return
        this.#handleHigherTerm(m)
      }`
}
