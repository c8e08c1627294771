/**
 * A check in the drill (the chaos test of examples/shop): a line that the app logged before a step must be found exactly once by
 * a log search after it.
 */
import { BrokenPromise } from '../transcript.js'
import type { Operator } from './operator.js'

interface Line {
  readonly task: string
  readonly node: string
  readonly at: string
  readonly text: string
  /** Set if the line is a message from skein about the search, and not the app's output. */
  readonly notice?: string
}

/** skein gives each node 30 s for a search. After a full disk, Docker 20.10 needs that time for a torn log file. */
const timeout = ['--timeout', '40s']

/**
 * Records the app's latest start-up line, and resolves with the check to run after the step. Nothing is checked on a release
 * without log search.
 */
export async function recordLine(operator: Operator): Promise<() => Promise<void>> {
  const search = async (...flags: readonly string[]) =>
    (await operator.read<{ items: Line[] }>('service', 'logs', `shop_${operator.shop.names.app}`, ...timeout, '--grep', ...flags))
      ?.items
  const [{ app }, startMs] = [operator.shop.names, performance.now()]
  const line = (await search('listens on port', '--tail', '1'))?.find(({ notice }) => !notice)
  return async () => {
    // After a rename, the operator has removed the service that wrote the line.
    if (line === undefined || operator.shop.names.app !== app) return
    const found = await search(line.text, '--since', line.at, '--until', line.at)
    const times = found?.filter(({ task, notice }) => task === line.task && !notice).length
    // A missing line is tolerated if its node's disk was destroyed or full, or the cluster was restored.
    if (!times && operator.checker.journal.excuse('lost log', { hosts: [line.node], startMs })) return
    const first = await search(line.text, '--since', line.at, '--head', '1', '--coverage')
    // A search for the first match from that time must return the line, or a notice other than `tailed`.
    if (first?.some(({ at, notice }) => (notice ? notice !== 'tailed' : at === line.at)) === false)
      throw new BrokenPromise('data', `--head skips the line of ${line.at} without a notice: ${JSON.stringify(first)}`)
    if (times === 1) return operator.transcript.record(`  the logs still have "${line.text}" of ${line.task}`)
    throw new BrokenPromise('data', `${line.task} wrote "${line.text}" at ${line.at}; a search finds ${JSON.stringify(found)}`)
  }
}
