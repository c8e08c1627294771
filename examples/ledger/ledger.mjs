// The state machine. Every manager has one object of this class, and applies the same moves in the same order.
export const codec = {
  encode: (move) => Buffer.from(JSON.stringify(move)),
  decode: (bytes) => JSON.parse(Buffer.from(bytes).toString()),
}

export class Ledger {
  codec = codec
  balances = new Map([['bank', 1000]])

  apply({ from, to, amount }) {
    if (!(amount > 0) || this.query(from) < amount) return false
    this.balances.set(from, this.query(from) - amount)
    this.balances.set(to, this.query(to) + amount)
    return true
  }

  query(account) {
    return this.balances.get(account) ?? 0
  }

  *snapshot() {
    for (const entry of this.balances) yield Buffer.from(JSON.stringify(entry))
  }

  async restore(chunks) {
    this.balances.clear()
    for await (const chunk of chunks) this.balances.set(...JSON.parse(Buffer.from(chunk).toString()))
  }
}
