/**
 * Merges messages that accumulate during a write. The core sends one append per proposal and one response per append, as etcd's
 * test scripts expect.
 *
 * Merging is safe. The core could have sent each result itself, or the network could have dropped the superseded message.
 */
import { type Entry, entriesSizeBytes, type Message, makeMessage } from '../../core/index.js'

/** Limit on the entry bytes of a merged append, so that it fits in one link frame. A single larger append is left unchanged. */
const appendMaxBytes = 56 * 1024

/**
 * Merges messages to one peer. Contiguous appends become one append with the newest commit index. Of consecutive, increasing
 * acknowledgements only the last is kept.
 */
export function coalesce(messages: readonly Message[]): readonly Message[] {
  if (messages.length < 2) return messages
  const result: Message[] = []
  let run = new AppendRun(messages[0] as Message)
  for (let at = 1; at < messages.length; at++) {
    const message = messages[at] as Message
    if (run.takes(message)) continue
    result.push(run.message())
    run = new AppendRun(message)
  }
  result.push(run.message())
  return result
}

/** Drops each acknowledgement that a later one to the same peer and term supersedes. Keeps all other responses in order. */
export function latestAcknowledgements(responses: readonly Message[]): readonly Message[] {
  if (responses.length < 2) return responses
  const retained: Message[] = []
  const newest = new Map<number, Message>()
  for (let at = responses.length - 1; at >= 0; at--) {
    const message = responses[at] as Message
    if (isAcknowledgement(message)) {
      const later = newest.get(message.to)
      if (later !== undefined && supersedes(later, message)) continue
      newest.set(message.to, message)
    }
    retained.push(message)
  }
  return retained.reverse()
}

function isAcknowledgement(m: Message): boolean {
  return m.type === 'MsgAppResp' && !m.reject
}

function supersedes(later: Message, earlier: Message): boolean {
  return later.term === earlier.term && later.index >= earlier.index
}

/** A message, and what was merged into it. */
class AppendRun {
  #head: Message
  /** The combined entries; undefined until entries have been merged. */
  #entries: Entry[] | undefined
  #sizeBytes = 0
  #commit: number

  constructor(head: Message) {
    this.#head = head
    this.#commit = head.commit
    if (head.type === 'MsgApp') this.#sizeBytes = entriesSizeBytes(head.entries)
  }

  /** Merges the next message if that preserves the meaning. Returns whether it was merged. */
  takes(next: Message): boolean {
    const head = this.#head
    if (next.type !== head.type || next.term !== head.term || next.from !== head.from) return false
    if (isAcknowledgement(head) && isAcknowledgement(next) && supersedes(next, head)) {
      this.#head = next
      return true
    }
    return next.type === 'MsgApp' && this.#continues(next) && this.#append(next)
  }

  message(): Message {
    const { type, from, to, term, index, logTerm } = this.#head
    if (this.#entries === undefined && this.#commit === this.#head.commit) return this.#head
    const entries = this.#entries ?? this.#head.entries
    return makeMessage(type, from, to, term, { index, logTerm, entries, commit: this.#commit })
  }

  /** Whether `next` starts where this run ends and does not lower the commit index. */
  #continues(next: Message): boolean {
    const entries = this.#entries ?? this.#head.entries
    const last = entries[entries.length - 1]
    const [index, term] = last === undefined ? [this.#head.index, this.#head.logTerm] : [last.index, last.term]
    return next.index === index && next.logTerm === term && next.commit >= this.#commit
  }

  #append(next: Message): boolean {
    const sizeBytes = entriesSizeBytes(next.entries)
    if (sizeBytes > 0 && this.#sizeBytes + sizeBytes > appendMaxBytes) return false
    if (next.entries.length > 0) {
      this.#entries ??= [...this.#head.entries]
      for (let at = 0; at < next.entries.length; at++) this.#entries.push(next.entries[at] as Entry)
      this.#sizeBytes += sizeBytes
    }
    this.#commit = next.commit
    return true
  }
}
