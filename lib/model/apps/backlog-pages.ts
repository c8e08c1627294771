/**
 * A backlog is a buffer of recent, consecutively numbered messages in the leader's memory, from which subscribers catch up. When
 * leadership is handed over, the backlogs are sent to the successor in pages. The newest messages of all backlogs go first, so an
 * interrupted transfer lacks only the oldest, which subscribers are least likely to need.
 */
import { batchBytes, batchMessagesMax } from './topic.js'
import { type BacklogItem, MessageBacklog } from './topic-backlog.js'

export interface LabelledBacklog<Label, Item extends BacklogItem> {
  readonly label: Label
  readonly backlog: MessageBacklog<Item>
}

export interface BacklogPage<Label = unknown, Item = BacklogItem> {
  /** Each backlog's label and newest message number. Only the first page has these. Items refer to them by index. */
  readonly heads: readonly { readonly label: Label; readonly newest: number }[]
  readonly items: readonly (readonly [head: number, item: Item])[]
}

export function toPages<Label, Item extends BacklogItem>(
  all: readonly LabelledBacklog<Label, Item>[],
): BacklogPage<Label, Item>[] {
  let items: [number, Item][] = []
  const pages = [{ heads: all.map(({ label, backlog }) => ({ label, newest: backlog.newest })), items }]
  let bytes = 0
  for (const entry of newestFirst(all.map(({ backlog }) => backlog))) {
    if (items.length === batchMessagesMax || bytes >= batchBytes) {
      items = []
      bytes = 0
      pages.push({ heads: [], items })
    }
    items.push(entry)
    bytes += entry[1].data.length
  }
  return pages
}

/**
 * Rebuilds the backlogs.
 * @param pages The pages from `toPages`, in order. Pages may be missing at the end.
 */
export function fromPages<Label, Item extends BacklogItem>(
  pages: readonly BacklogPage<Label, Item>[],
): LabelledBacklog<Label, Item>[] {
  const parts = (pages[0]?.heads ?? []).map((head) => ({ ...head, items: [] as Item[] }))
  for (const { items } of pages) for (const [head, item] of items) parts[head]?.items.push(item)
  return parts.map(({ label, newest, items }) => ({ label, backlog: MessageBacklog.endingAt(newest, items.reverse()) }))
}

function* newestFirst<Item extends BacklogItem>(backlogs: readonly MessageBacklog<Item>[]): Generator<[number, Item]> {
  const left = new Map(backlogs.entries())
  for (let age = 0; left.size > 0; age++) {
    for (const [at, backlog] of left) {
      const item = backlog.get(backlog.newest - age)
      if (item === undefined) left.delete(at)
      else yield [at, item]
    }
  }
}
