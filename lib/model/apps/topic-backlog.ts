import { backlogMax, batchBytes, batchMessagesMax } from './topic.js'

export interface BacklogItem {
  readonly data: Uint8Array
}

/** About what a message costs besides its data: its topic, its sender and its entry. */
const messageBytes = 512

export function backlogBytesOf({ data }: BacklogItem): number {
  return data.length + messageBytes
}

/** A bounded buffer of pub/sub messages, numbered from 1. It drops the oldest to stay within `backlogMax`. */
export class MessageBacklog<Item extends BacklogItem> {
  readonly #items = new Map<number, Item>()
  #newest = 0
  #bytes = 0

  /** A backlog that continues another's numbering. @param items Its last messages, oldest first. */
  static endingAt<Item extends BacklogItem>(newest: number, items: readonly Item[]): MessageBacklog<Item> {
    const backlog = new MessageBacklog<Item>()
    backlog.#newest = newest - items.length
    for (const item of items) backlog.push(item)
    return backlog
  }

  get(number: number): Item | undefined {
    return this.#items.get(number)
  }

  get newest(): number {
    return this.#newest
  }

  /** Messages up to this number have left the queue. */
  get gone(): number {
    return this.#newest - this.#items.size
  }

  /** An estimate of the memory that the messages take. */
  get bufferedBytes(): number {
    return this.#bytes + this.#items.size * messageBytes
  }

  /** Drops the oldest messages until `bufferedBytes` is within the limit. */
  trim(bytesMax: number): void {
    while (this.bufferedBytes > bytesMax) this.shift()
  }

  hasCapacityFor({ data }: BacklogItem): boolean {
    return this.#items.size < backlogMax.messages && this.#bytes + data.length <= backlogMax.bytes
  }

  /** Drops the oldest messages if there is no room. */
  push(item: Item): void {
    while (this.#items.size > 0 && !this.hasCapacityFor(item)) this.shift()
    this.#items.set(++this.#newest, item)
    this.#bytes += item.data.length
  }

  shift(): Item | undefined {
    const item = this.#items.get(this.gone + 1)
    this.#items.delete(this.gone + 1)
    this.#bytes -= item?.data.length ?? 0
    return item
  }

  /** The wanted messages after number `after` that fit in one call, and the number of the last message examined. */
  batch(after: number, isWanted: (item: Item) => boolean): { readonly items: readonly Item[]; readonly last: number } {
    const items: Item[] = []
    let last = Math.max(after, this.gone)
    let bytes = 0
    while (last < this.#newest && items.length < batchMessagesMax && bytes < batchBytes) {
      const item = this.#items.get(++last) as Item
      if (!isWanted(item)) continue
      items.push(item)
      bytes += item.data.length
    }
    return { items, last }
  }
}
