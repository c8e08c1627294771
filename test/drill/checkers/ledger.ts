/** What the shop has acknowledged, and so must keep. */

export class Ledger {
  #ids: string[] = []
  #issued = 0
  /** The disk was destroyed, and the operator has not yet put back what there is. */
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

  /** An old entry, and another at each call. */
  sample(): string | undefined {
    return this.isLost ? undefined : this.#ids[(this.#issued * 7919) % this.#ids.length]
  }

  owes(id: string): boolean {
    return !this.isLost && this.#ids.includes(id)
  }

  /** After a loss, only the entries of the backup are owed. */
  recover(saved: readonly string[]): void {
    this.#ids = [...saved]
    this.isLost = false
  }
}
