/**
 * Checks that redeploying an app loses no writes or jobs, and never gives a lock two holders. Every instance of the test app,
 * `instance.mjs`, appends lines of the form `kind value node time` to a shared file, the journal.
 *
 * `key` is an acknowledged write. `job`, `busy` and `done` are a job that was added, begun and finished. `lock` is written
 * repeatedly by the lock's holder, with its fencing token, a number that rises with each acquisition. `error` is a failed call,
 * and `crash` the intended end of a broken version.
 */
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { connect } from '../../../../lib/index.js'
import { root } from '../../../support/documents.js'
import { eventually } from '../../../support/engine.js'

export const instanceFile = join(root, 'test/cluster/peer/app-deploys/instance.mjs')

/** The number of deploys of each kind. */
export const deploys = Number(process.env.SKEIN_TEST_DEPLOYS ?? 1)

export class Journal {
  readonly file: string

  constructor(dir: string) {
    this.file = join(dir, 'journal')
    writeFileSync(this.file, '')
    chmodSync(this.file, 0o666)
  }

  read(kind: 'key' | 'job' | 'busy' | 'done' | 'lock' | 'error' | 'crash'): { value: string; node: string; atMs: number }[] {
    const lines = readFileSync(this.file, 'utf8')
      .split('\n')
      .map((line) => line.split(' '))
    return lines
      .filter(([first]) => first === kind)
      .map(([, value = '', node = '', time]) => ({ value, node, atMs: Number(time) }))
  }

  /** Resolves once this many instances have each written a key, held the lock and begun a long job. */
  async untilActive(instances: number): Promise<void> {
    for (const kind of ['key', 'lock', 'busy'] as const) {
      const count = () => new Set(this.read(kind).map(({ node }) => node)).size
      await eventually(`${instances} instances have noted: ${kind}`, async () => count() >= instances, 90_000)
    }
  }

  /** Lets the long jobs finish, and asserts that nothing was lost. */
  async check(t: Test, url: string): Promise<void> {
    writeFileSync(`${this.file}.over`, '')
    const [keys, jobs, locks] = [this.read('key'), this.read('job'), this.read('lock')]
    await eventually(
      `all ${jobs.length} jobs are done`,
      async () => {
        const done = new Set(this.read('done').map(({ value }) => value))
        return jobs.every(({ value }) => done.has(value))
      },
      60_000,
    )
    await using client = await connect(url)
    const stored = new Set<string>()
    for await (const { key } of client.kv.list('')) stored.add(key)
    t.same(
      keys.filter(({ value }) => !stored.has(value)),
      [],
      `none of ${keys.length} writes and ${jobs.length} jobs is lost`,
    )
    // Holders overlapped if two nodes logged the same token, or an older token follows a newer one.
    const overlaps = locks.filter(({ value, node }, at) => {
      const before = locks[at - 1]
      return before !== undefined && (value === before.value ? node !== before.node : Number(value) < Number(before.value))
    })
    t.same(overlaps, [], `the lock has one holder in each of ${locks.length} samples`)
    t.comment(
      `failed calls: ${
        this.read('error')
          .map(({ value }) => value)
          .join(', ') || 'none'
      }`,
    )
  }
}
