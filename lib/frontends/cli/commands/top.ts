/** `skein top`: shows the resource usage of nodes, services and tasks, and refreshes it live on a terminal. */

import { Argument, type Command, Option } from 'commander'
import { messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { sumBy } from '../../../base/values/sum.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { printStream } from '../print/print-stream.js'
import {
  sortByUsage,
  type TopFrame,
  type TopSortKey,
  type TopSubject,
  topLines,
  topSortKeys,
  topSubjects,
} from '../print/top-view.js'
import type { CliSession } from '../session.js'

interface TopFlags {
  readonly service?: string
  readonly node?: string
  readonly sort: TopSortKey
  readonly once?: boolean
}

/** Nodes measure their tasks this often. */
const refreshMs = 2_000
/**
 * Task metrics cost one call to each node that runs the tasks. Above this many tasks, their table is shown only on request or
 * with a filter.
 */
const defaultTasksMax = 1_000
const [home, eraseLine, eraseBelow] = ['\x1b[H', '\x1b[K', '\x1b[J']

export function addTopCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein top services'])
  addSharedOptions(
    program.command('top').description('show resource usage of nodes, services and tasks; updates live in a terminal'),
  )
    .addArgument(new Argument('[what]', 'show only this table').choices(topSubjects))
    .option('--service <service>', 'show only this service and its tasks')
    .option('--node <node>', 'show only this node and its tasks')
    .addOption(new Option('--sort <by>', 'column to sort by').choices(topSortKeys).default('cpu'))
    .option('--once', 'print once instead of updating live')
    .addOption(allNamespacesOption())
    .action(withSession(top))
}

async function top(session: CliSession, what: TopSubject | undefined, flags: TopFlags): Promise<ExitCode> {
  const { deps, output } = session
  const read = await readerOf(session, await session.cluster(), what, flags)
  const first = await read()
  const { format, quiet, showsNamespaces } = output.options
  if (format === 'table' && !quiet && !flags.once && deps.stdout.isTTY && deps.env.TERM !== 'dumb') {
    const draw = (frame: TopFrame): void => {
      const lines = topLines(frame, { showsNamespaces, width: deps.stdout.columns || 80, height: (deps.stdout.rows || 24) - 1 })
      deps.stdout.write(home + lines.map((line) => `${eraseLine}${line}\n`).join('') + eraseBelow)
    }
    return await printStream(session, frames(session, first, read), draw)
  }
  const items = topSubjects.flatMap((subject) => (first[subject] ?? []).map((item) => ({ kind: subject.slice(0, -1), ...item })))
  if (format === 'jsonl') for (const item of items) output.line(item, '')
  else
    output.value(
      first,
      topLines(first, { showsNamespaces }),
      items.map(({ id }) => id),
    )
  return exitCodes.done
}

/**
 * Yields a frame for each refresh. A failed read yields one without metrics, so that old values are not mistaken for current
 * ones.
 */
async function* frames({ deps, signal }: CliSession, first: TopFrame, read: () => Promise<TopFrame>): AsyncGenerator<TopFrame> {
  for (let frame = first; !signal.aborted;) {
    yield frame
    await pause(deps.clock, refreshMs, signal)
    if (!signal.aborted)
      frame = await read().catch((error: unknown) => ({ unreported: [], stale: true, failure: messageOf(error) }))
  }
}

async function readerOf(session: CliSession, cluster: Cluster, what: TopSubject | undefined, flags: TopFlags) {
  const service = flags.service === undefined ? undefined : (await cluster.services.get(flags.service, session.call)).id
  const node = flags.node === undefined ? undefined : (await cluster.nodes.get(flags.node, session.call)).id
  const filter = { ...(service && { service }), ...(node && { node }) }
  const isFiltered = (service ?? node) !== undefined
  /** A service's sums cover all nodes, and a node's all services. So a filter by one leaves out the table of the other. */
  const shows = (subject: TopSubject, own: string | undefined): boolean =>
    what === undefined ? own !== undefined || !isFiltered : what === subject
  return async (): Promise<TopFrame> => {
    const { services, nodes, unreported, stale } = await cluster.usage.get(session.call)
    const isFew = sumBy(services, ({ tasks }) => tasks) <= defaultTasksMax
    const showsTasks = what === undefined ? isFew || isFiltered : what === 'tasks'
    const tasks = showsTasks ? await cluster.usage.tasks(filter, session.call) : undefined
    const only = <T extends { readonly id: string }>(items: readonly T[], id: string | undefined): readonly T[] =>
      items.filter((item) => id === undefined || item.id === id)
    return {
      ...(shows('nodes', node) && { nodes: sortByUsage(only(nodes, node), flags.sort) }),
      ...(shows('services', service) && { services: sortByUsage(only(services, service), flags.sort) }),
      ...(tasks && { tasks: sortByUsage(tasks.items, flags.sort) }),
      unreported: tasks?.unreported ?? unreported,
      stale,
    }
  }
}
