/** A small replicated state machine of account balances, for tests. */
import type { StateMachine } from '../../../../lib/index.js'

export interface Move {
  readonly to: string
  readonly amount: number
  /** Only makes the command larger. */
  readonly memo?: string
}

export const codec = {
  encode: (move: Move) => Buffer.from(JSON.stringify(move)),
  decode: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()) as Move,
}

/** Adds to an account and returns its balance. A snapshot has one chunk for each account. */
export class Ledger implements StateMachine<Move, unknown, string, unknown> {
  readonly balances = new Map<string, number>()
  readonly codec = { ...codec }
  /** Not part of the state: what happened to this object. */
  readonly applied: { readonly index: number; readonly term: number }[] = []

  apply({ to, amount }: Move, at: { readonly index: number; readonly term: number }): unknown {
    this.applied.push(at)
    if (amount < 0) throw Object.assign(new Error('no negative amounts'), { code: 'NEGATIVE' })
    this.balances.set(to, (this.balances.get(to) ?? 0) + amount)
    return to === 'map' ? new Map(this.balances) : this.balances.get(to)
  }

  query(account: string): unknown {
    return account === 'map' ? this.balances : this.balances.get(account)
  }

  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
    return [...this.balances].map((entry) => Buffer.from(JSON.stringify(entry)))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.balances.clear()
    for await (const chunk of chunks) this.balances.set(...(JSON.parse(Buffer.from(chunk).toString()) as [string, number]))
  }
}

/** One such command makes a checkpoint due. */
export const large: Move = { to: 'large', amount: 1, memo: 'x'.repeat(300_000) }
