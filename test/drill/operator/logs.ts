/** A line that the app wrote before a step must be found after it. */
import type { Action } from '../steps.js'
import { BrokenPromise } from '../story.js'
import type { Operator } from './operator.js'

interface Line {
  readonly task: string
  readonly at: string
  readonly text: string
  readonly notice?: string
}

/** These destroy a node's directory, make another service of the app, or make the node delete logs for room. */
const losingLogs: readonly Action['kind'][] = ['reinstall', 'restore', 'rename', 'fill-disk']

/** Notes the app's newest greeting. Resolves with the check for after the step. A release without search owes nothing. */
export async function noteLine(operator: Operator, actions: readonly Action[]): Promise<() => Promise<void>> {
  const search = async (...flags: readonly string[]) =>
    (await operator.read<{ items: Line[] }>('service', 'logs', `shop_${operator.shop.names.app}`, '--grep', ...flags))?.items
  const isOwed = !actions.some(({ kind }) => losingLogs.includes(kind))
  const line = isOwed ? (await search('listens on port', '--tail', '1'))?.find(({ notice }) => !notice) : undefined
  return async () => {
    if (line === undefined) return
    const found = await search(line.text, '--since', line.at, '--until', line.at)
    // A release or a level without `--head` gives no answer.
    const first = await search(line.text, '--since', line.at, '--head', '1', '--coverage')
    if (first?.some(({ at, notice }) => (notice ? notice !== 'tailed' : at === line.at)) === false)
      throw new BrokenPromise('data', `--head skips the line of ${line.at} without a notice: ${JSON.stringify(first)}`)
    const times = found?.filter(({ task }) => task === line.task).length
    if (times === 1) return operator.story.tell(`  the logs still have "${line.text}" of ${line.task}`)
    throw new BrokenPromise('data', `${line.task} wrote "${line.text}" at ${line.at}; a search finds ${JSON.stringify(found)}`)
  }
}
