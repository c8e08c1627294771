// Counts results and shows how far a run is: on a terminal in one line that changes, in a log in a new line every ten seconds.

export class Progress {
  counts = { passed: 0, failed: 0, skipped: 0 }
  /** The test files that have finished, and how many there are once that is known. */
  files = { done: new Set(), total: undefined }
  /** How long each finished job took, by name. */
  seconds = new Map()
  #running = new Set()
  #startedAt = performance.now()
  #out
  #isLive
  #timer

  constructor(out = process.stdout, logEveryMs = 10_000) {
    this.#out = out
    this.#isLive = out.isTTY === true && process.env.TERM !== 'dumb'
    this.#timer = setInterval(() => this.#show(), this.#isLive ? 250 : logEveryMs)
  }

  /** Shows `name` as running until `work` has resolved to `{ passed, failed, skipped }`, and counts these. */
  async during(name, work) {
    const startedAt = performance.now()
    this.#running.add(name)
    const outcome = await work()
    this.#running.delete(name)
    this.seconds.set(name, Math.round((performance.now() - startedAt) / 100) / 10)
    for (const key of Object.keys(this.counts)) this.counts[key] += outcome[key] ?? 0
    return outcome
  }

  /** Prints lines that stay. */
  print(text) {
    this.#out.write(`${this.#isLive ? '\r\x1b[K' : ''}${text}\n`)
  }

  get elapsed() {
    const seconds = Math.floor((performance.now() - this.#startedAt) / 1_000)
    return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
  }

  end() {
    clearInterval(this.#timer)
  }

  #show() {
    const { passed, failed } = this.counts
    const { done, total } = this.files
    // Only the last line of a run may read as its total.
    const share = total === undefined ? '' : `${done.size}/${total} files (ok ${passed}, not ok ${failed}); `
    const line = `[${this.elapsed}] ${share}running ${[...this.#running].join(', ')}`
    if (this.#isLive) this.#out.write(`\r\x1b[K${line.slice(0, (this.#out.columns || 80) - 1)}`)
    else this.print(line)
  }
}
