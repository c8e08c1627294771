// Remembers which test files have passed, so that an interrupted `test:release` continues.
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { hashSources } from './inputs.mjs'

/** Each result is a file of its own, written as soon as it is known. A `job` is any JSON value that identifies a process of tests. */
export class Results {
  #root
  #dir
  #sources

  /** Create it before the build, so that an edit during the build counts as a change. */
  constructor(root) {
    this.#root = root
    this.#dir = join(root, '.tap', 'passed')
    this.#sources = hashSources(root)
  }

  clear() {
    rmSync(this.#dir, { recursive: true, force: true })
  }

  /** The number of tests that this job has passed on the same sources, or undefined if it must run. */
  passedIn(job) {
    try {
      const { passed } = JSON.parse(readFileSync(this.#pathOf(job), 'utf8'))
      return Number.isInteger(passed) && passed > 0 ? passed : undefined
    } catch {
      return undefined // the result is missing or torn
    }
  }

  /** Keeps only a complete pass. Returns the reason if such a pass cannot be kept. */
  add(job, { passed, failed, skipped }) {
    if (failed > 0 || skipped > 0) return undefined
    if (this.#sources === undefined) return 'git cannot list the sources'
    try {
      if (hashSources(this.#root) !== this.#sources) return 'the sources have changed during this run'
      mkdirSync(this.#dir, { recursive: true })
      writeFileSync(this.#pathOf(job), JSON.stringify({ passed }))
      return undefined
    } catch ({ message }) {
      return message
    }
  }

  #pathOf(job) {
    const key = JSON.stringify([this.#sources, job])
    return join(this.#dir, createHash('sha256').update(key).digest('hex'))
  }
}
