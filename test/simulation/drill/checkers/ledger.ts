/** The ids of the writes that the example shop has acknowledged during the drill (the fault-injection test), and so must keep. */

export class Ledger {
  #ids: string[] = []
  #issued = 0
  /**
   * True from the destruction of the disk until the operator has restored what was backed up. No write is expected to exist
   * meanwhile.
   */
  isLost = false

  nextId(): string {
    return `n${++this.#issued}`
  }

  acknowledge(id: string): void {
    this.#ids.push(id)
  }

  get ids(): readonly string[] {
    return this.isLost ? [] : [...this.#ids]
  }

  /** An acknowledged id to read back. The choice varies with each id that is issued. */
  sample(): string | undefined {
    return this.isLost ? undefined : this.#ids[(this.#issued * 7919) % this.#ids.length]
  }

  /** True if the shop must still have this write. */
  owes(id: string): boolean {
    return !this.isLost && this.#ids.includes(id)
  }

  /** After a loss, only the writes in the backup must exist. */
  recover(saved: readonly string[]): void {
    this.#ids = [...saved]
    this.isLost = false
  }
}
