/** `skein node`: lists, drains, labels, promotes and removes the cluster's nodes, like `docker node`. */

import type { Command } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { formatMemory } from '../../../base/text/size-text.js'
import { dataLinesOf, linesOfFates } from '../../../model/data/fate-lines.js'
import { softwareOf } from '../../../model/level.js'
import { driverTroubles } from '../../../model/nodes/driver-status.js'
import { ofKind } from '../../../model/nodes/generic.js'
import { allNamespaces, qualifiedName } from '../../../model/tenants/namespace.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { collectValues, duration } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { namespaceColumn } from '../print/output.js'
import { planLines, strandedLines } from '../print/plan-text.js'
import { type Column, labelTexts, printable } from '../print/print.js'
import { progressOptions } from '../print/progress.js'
import { TransferProgress } from '../print/transfer-progress.js'
import type { CliSession } from '../session.js'
import { printRetainedCopies } from './data/volume-transfers.js'
import { removeEach } from './remove-each.js'
import type { WaitFlags } from './services/service-wait.js'
import { taskColumns } from './services/task.js'

const forceHelp = 'go ahead even if a task then runs nowhere, or runs without the files in its volumes'

export function addNodeCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein node ls',
    'skein node drain h2',
    'skein node activate h2',
    'skein node ps h2',
    'skein node inspect h2',
    'skein node pause h2',
    'skein node promote h4',
    'skein node demote h2',
    'skein node label h2 disk=ssd',
    'skein node rm h4',
  ])
  const node = program.command('node').description('manage cluster nodes')
  const add = (usage: string, description: string): Command => addSharedOptions(node.command(usage).description(description))
  add('ls', 'list nodes').action(withSession(list))
  add('ps <node>', 'list the tasks on a node, in all namespaces unless one is specified').action(withSession(ps))
  add('inspect <node>', 'show details of a node as JSON').action(withSession(inspect))
  add('drain <node>', 'stop scheduling tasks on a node, move its tasks to other nodes, and wait for its processes to exit')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .option(
      '--hold <duration>',
      'how long tasks that fit on no other node may keep running before all are stopped, such as 60s',
      duration,
    )
    .option('--move-volumes', 'move volumes and bound directories to other nodes first; waits for this even with --detach')
    .option('--force', forceHelp)
    .option('--plan', 'show where the tasks would move (dry run)')
    .action(withSession(drain))
  add('pause <node>', 'stop scheduling new tasks on a node; existing tasks keep running').action(
    withSession(setAvailability('pause')),
  )
  add('activate <node>', 'resume scheduling tasks on a node').action(withSession(setAvailability('activate')))
  add('promote <node>', 'promote a worker to manager; its tasks keep running').action(withSession(setRole('promote')))
  add('demote <node>', 'demote a manager to worker; its tasks keep running').action(withSession(setRole('demote')))
  add('label <node> [key=value...]', 'add, update or remove node labels')
    .option('--remove <key>', 'label to remove; may be repeated', collectValues)
    .option('--force', forceHelp)
    .action(withSession(label))
  add('rm <node...>', 'permanently remove nodes that are down')
    .option('--force', 'remove the node even if it is not down')
    .action(withSession(remove))
}

export const nodeColumns: readonly Column<Node>[] = [
  { head: 'ID', text: ({ id }) => id },
  { head: 'NAME', text: ({ name }) => name },
  { head: 'ROLE', text: ({ role, becoming }) => (becoming === undefined ? role : `${role} → ${becoming}`) },
  { head: 'RAFT', text: ({ leader, raft }) => (leader ? '★ leader' : (raft ?? '-')) },
  { head: 'STATE', text: ({ state }) => `${stateSigns[state]} ${state}`, tone: ({ state }) => stateTones[state] },
  { head: 'AVAIL', text: ({ availability }) => availability },
  {
    head: 'CPU',
    text: ({ reserved, description }) =>
      `${reserved.cpus}/${description === undefined ? '?' : description.resources.cpuNanos / 1e9}`,
  },
  {
    head: 'MEMORY',
    text: ({ reserved, description }) =>
      `${formatMemory(reserved.memoryBytes)} / ${description === undefined ? '?' : formatMemory(description.resources.memoryBytes)}`,
  },
  { head: 'TASKS', text: ({ tasks }) => String(tasks) },
  { head: 'VERSION', text: (node) => softwareOf(node)?.version ?? '?' },
  { head: 'ADDRESS', text: ({ address }) => address },
  { head: 'WHY', text: (node) => (node.state === 'ready' ? (driverTroubles(node) ?? '') : node.why) },
]

const genericColumn: Column<Node> = {
  head: 'GENERIC',
  text: ({ reserved, description }) =>
    Object.entries(description?.generic ?? {})
      .map(([kind, count]) => `${kind} ${ofKind(reserved.generic, kind) ?? 0}/${count}`)
      .join(', '),
}

const stateSigns = { ready: '✔', down: '✖', degraded: '◐', unknown: '○' } as const
const stateTones = { ready: 'good', down: 'bad', degraded: 'waiting', unknown: 'waiting' } as const

async function list(session: CliSession): Promise<ExitCode> {
  const nodes = await (await session.cluster()).nodes.list(session.call)
  const hasGeneric = nodes.items.some(({ description }) => description?.generic !== undefined)
  const at = nodeColumns.findIndex(({ head }) => head === 'TASKS')
  session.output.list(nodes, hasGeneric ? nodeColumns.toSpliced(at, 0, genericColumn) : nodeColumns, ({ id }) => id)
  return exitCodes.done
}

async function ps(session: CliSession, ref: string): Promise<ExitCode> {
  const cluster = (await session.cluster()).namespace(session.namespace ?? allNamespaces)
  const tasks = await cluster.tasks.list({ node: ref }, session.call)
  const columns = taskColumns(session.deps.clock.wallMs(), tasks.items)
  const isMixed = session.namespace === undefined && tasks.items.some(({ namespace }) => namespace !== undefined)
  session.output.list(tasks, isMixed ? [namespaceColumn, ...columns] : columns, ({ id }) => id)
  return exitCodes.done
}

async function inspect(session: CliSession, ref: string): Promise<ExitCode> {
  session.output.json(await (await session.cluster()).nodes.get(ref, session.call))
  return exitCodes.done
}

/**
 * Drains a node, or with `--plan` only prints what would happen to its tasks and their data. An accepted drain names the tasks
 * that it strands and the data that stays on the node, then waits for the tasks to leave unless detached.
 */
async function drain(
  session: CliSession,
  ref: string,
  {
    detach = false,
    hold,
    moveVolumes,
    plan,
    force,
  }: WaitFlags & { readonly hold?: number; readonly moveVolumes?: boolean; readonly plan?: boolean; readonly force?: boolean },
): Promise<ExitCode> {
  const { nodes } = await session.cluster()
  if (plan) {
    const plans = await nodes.planDrain(ref, session.call)
    const lines = plans.flatMap((each) => [
      ...planLines({ ...each, name: qualifiedName(each, each.name), action: 'update', changes: [] }),
      ...linesOfFates(each.data ?? []).map((line) => `  ! ${printable(line)}`),
      ...(each.refusal ? [`  ! needs ${each.refusal.isMovable ? '--move-volumes or ' : ''}--force`] : []),
    ])
    session.output.value(plans, lines.length > 0 ? lines : `${ref} runs no task`, [])
    return exitCodes.done
  }
  const begin = async (): Promise<Node> => {
    using progress = new TransferProgress(session)
    const moves = moveVolumes && { moveVolumes, onProgress: progress.onProgress, onWarning: progress.onWarning }
    return await nodes.drain(ref, {
      ...session.call,
      ...(hold !== undefined && { timeoutMs: hold }),
      ...(force && { force }),
      ...moves,
    })
  }
  const { volumes } = (await session.cluster()).namespace(session.namespace ?? allNamespaces)
  // The drain itself reports why it cannot be planned.
  const plans = force ? await nodes.planDrain(ref, session.call).catch(() => []) : []
  const dataWarnings = await dataLinesOf(volumes, moveVolumes ? 'move' : 'drain', { ...session.call, node: ref })
  let node = await begin()
  for (const line of [...strandedLines(plans, ref, { moveVolumes }), ...dataWarnings]) session.output.warn(line)
  if (moveVolumes) {
    const { items } = await volumes.copies(session.call)
    printRetainedCopies(
      session,
      items.filter(({ nodeName }) => nodeName === node.name),
    )
  }
  if (!detach) {
    await (await session.cluster()).waitFor(
      [{ name: node.name, goal: { type: 'drained', node: node.id } }],
      progressOptions(session),
    )
    node = await nodes.get(node.id, session.call)
    for (const task of node.drain?.stopped ?? [])
      session.output.print(
        `${task} was stopped without a replacement: see skein task why ${task.replace(/^(.+)\/(.+)$/, '$2 --namespace $1')}`,
      )
  }
  return printAvailability(session, node)
}

function setAvailability(method: 'pause' | 'activate'): (session: CliSession, ref: string) => Promise<ExitCode> {
  return async (session, ref) => {
    const { nodes } = await session.cluster()
    return printAvailability(session, await nodes[method](ref, session.call))
  }
}

function printAvailability(session: CliSession, node: Node): ExitCode {
  session.output.value(node, `${node.name} is set to ${node.availability}`, node.id)
  return exitCodes.done
}

function setRole(method: 'promote' | 'demote'): (session: CliSession, ref: string) => Promise<ExitCode> {
  return async (session, ref) => {
    const { nodes } = await session.cluster()
    const node = await nodes[method](ref, session.call)
    const status = node.becoming === undefined ? `is a ${node.role}` : `is becoming a ${node.becoming}`
    session.output.value(node, `${node.name} ${status}`, node.id)
    return exitCodes.done
  }
}

async function label(
  session: CliSession,
  ref: string,
  pairs: readonly string[],
  options: { readonly remove?: readonly string[]; readonly force?: boolean },
): Promise<ExitCode> {
  // No prototype, so that any key becomes an own property.
  const labels = Object.create(null) as Record<string, string | null>
  for (const key of options.remove ?? []) labels[key] = null
  for (const pair of pairs) {
    const equals = pair.indexOf('=')
    if (equals <= 0) {
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `label: expected KEY=VALUE, got "${pair}"`, { option: 'label', got: pair })
    }
    labels[pair.slice(0, equals)] = pair.slice(equals + 1)
  }
  if (Object.keys(labels).length === 0) {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'label: give at least one KEY=VALUE or --remove KEY', { option: 'label' })
  }
  const node = await (await session.cluster()).nodes.label(
    ref,
    { ...labels },
    { ...session.call, ...(options.force && { force: true }) },
  )
  const displayed = labelTexts(node.labels)
  session.output.value(node, `${node.name}: ${displayed.length === 0 ? 'no labels' : displayed.join(' ')}`, node.id)
  return exitCodes.done
}

async function remove(session: CliSession, refs: readonly string[], options: { readonly force?: boolean }): Promise<ExitCode> {
  const { nodes } = await session.cluster()
  return removeEach(session, refs, (ref) =>
    nodes.remove(ref, { ...session.call, ...(options.force === undefined ? {} : { force: options.force }) }),
  )
}
