// The record of each test file's wall and processor time, in seconds.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

/** A new file begins early, because it may be long. */
const UNKNOWN = { wall: 30, cpu: 10 }
const HEAD = 'wall\tcpu\tfile'

export class Record {
  #costs
  /** The costs of this run, by title. A file that runs on two engines has two titles. */
  #measured = new Map()

  /** A later file overrides an earlier one. Missing files and damaged rows are ignored. */
  constructor(paths) {
    const text = paths.flatMap((path) => (existsSync(path) ? readFileSync(path, 'utf8') : [])).join('\n')
    const rows = [...text.matchAll(/^(\d+\.\d)\t(\d+\.\d)\t(.+)$/gm)]
    this.#costs = new Map(rows.map(([, wall, cpu, name]) => [name, { wall: Number(wall), cpu: Number(cpu) }]))
  }

  /** What these files cost together. */
  costOf(names) {
    const sum = (key) => names.reduce((total, name) => total + (this.#costs.get(name) ?? UNKNOWN)[key], 0)
    return { wall: sum('wall'), cpu: sum('cpu') }
  }

  add(title, cost) {
    this.#costs.set(title, cost)
    this.#measured.set(title, cost)
  }

  /** A table of the ten files that took the most processor time in this run. */
  slowest() {
    const rows = [...this.#measured].sort(([, one], [, other]) => other.cpu - one.cpu)
    return tableOf(rows.slice(0, 10))
  }

  /** Keeps only the rows of `names`, so that removed files leave the record. */
  write(path, names) {
    const rows = names.filter((name) => this.#costs.has(name)).map((name) => [name, this.#costs.get(name)])
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, `${tableOf(rows)}\n`)
  }
}

function tableOf(rows) {
  return [HEAD, ...rows.map(([name, { wall, cpu }]) => `${wall.toFixed(1)}\t${cpu.toFixed(1)}\t${name}`)].join('\n')
}
