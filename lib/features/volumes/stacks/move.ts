/**
 * Prepares, on the leader, the move of a stack in Compose mode to another node. It checks that node, copies the project files
 * (read-only mounts from the project directory), and plans the transfer of the "bound" data: the volumes and writable directories
 * whose node the cluster has recorded.
 */

import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { absenceOf, slotsOfStack, targetsFor, unsuitabilityOf } from '../../../control/orchestrator/volumes/targets.js'
import type { TransferPlan } from '../../../model/data/transfer.js'
import type { Node } from '../../../model/nodes/node.js'
import { type StackNode, stackMoveCommand } from '../../../model/stacks/stack-node.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { Op } from '../../../protocol/store/command.js'
import { bindingsMovingWithStack } from '../../../protocol/store/resources/stack/data.js'
import { composeStacks, type ProjectPath, projectPathsOf } from '../../../protocol/store/resources/stack/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import { activeTransferOf } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { movePlan, transferError } from '../transfers/begin.js'
import { hostPathsOf, unmovedVolumesOf } from './left-behind.js'
import { presentFiles, unmountedPath, upProject } from './projects.js'
import { digestOfFiles, type FilesDeps, readFiles, readFilesTimeoutMs, stateOfFiles } from './read-files.js'
import { FilesWriter } from './write-files.js'

export interface MoveRequest {
  /** The id of the transfer. */
  readonly id: string
  readonly to: Node
  readonly force: boolean
  readonly signal: AbortSignal
}

export interface PreparedMove {
  /** Begins the transfer, or changes the node of a stack that has no bound data. */
  readonly op: Op
  readonly files: readonly string[]
  readonly warnings: readonly string[]
}

/** @param planned The moves that will begin with this one. @throws {SkeinError} ERR_SKEIN_PRECONDITION if no node fits */
export function nodeForStack(view: StoreView, stack: StackNode, planned: readonly TransferPlan[] = []): Node {
  const [from, names] = [view.nodeByName(stack.node), bindingsMovingWithStack(view, stack)]
  const [best] = targetsFor(view, names, from?.id, planned, stack)
  if (best !== undefined) return best
  const [reason = 'there is no other node'] = [...view.nodes()].flatMap((node) =>
    node.id === from?.id ? [] : (absenceOf(node) ?? unsuitabilityOf(view, names, node, stack) ?? []),
  )
  throw transferError(`no node can take stack ${stack.stack}: ${reason}`)
}

/**
 * The operation that changes the node of a stack without bound data on its node.
 * @param has The project paths that the new node has. Tasks that mount any other wait for it.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function placeOp(view: StoreView, stack: StackNode, to: Node, has: readonly string[] = []): Op {
  rejectUnfit(view, stack, to)
  return { op: 'stackNode.place', stack: stack.stack, ...inNamespace(stack.namespace), from: stack.node, to: to.name, has }
}

/** Changes no record. The stack's node must be in the cluster. @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_ALREADY_EXISTS */
export async function prepareMove(deps: FilesDeps, stack: StackNode, from: Node, request: MoveRequest): Promise<PreparedMove> {
  const view = deps.store.view()
  const { id, to } = request
  if (from.state !== 'ready')
    throw transferError(
      `stack ${stack.stack} cannot be moved: ${from.name} is ${from.state}; bring it back, or give it up with \`skein node rm ${from.name}\` and restore the stack`,
    )
  rejectUnfit(view, stack, to)
  const warnings = [...(await hostPathsLeft(deps, stack, from, to)), ...(await unmovedVolumesOf(deps, stack, from.id))]
  rejectLeaving(stack, request, warnings)
  const paths = projectPathsOf(view, stack)
  // Check the project paths before planning the transfer, whose inspection of a bound directory creates that directory's parents.
  const states = await Promise.all(paths.map(({ path }) => stateOfFiles(deps, to.id, path)))
  warnings.push(
    ...(await checkPresentFiles(
      deps,
      stack,
      paths.filter((_, index) => states[index] === 'data'),
      from,
      request,
    )),
  )
  const names = bindingsMovingWithStack(view, stack)
  const of = { stack: stack.stack, ...inNamespace(stack.namespace) }
  const plan = names.length === 0 ? undefined : await movePlan(deps, id, names, to, [], { ...of, has: [] })
  const [files, has] = [[] as string[], [] as string[]]
  for (const [index, project] of paths.entries()) {
    const isThere = states[index] === 'data'
    const left = isThere ? undefined : await copyFiles(deps, project, from, request)
    if (left !== undefined) {
      rejectLeaving(stack, request, [left])
      warnings.push(`${left}; tasks that mount it wait until ${to.name} has it`)
      continue
    }
    has.push(project.path)
    if (!isThere) files.push(project.path)
  }
  await copyComposeFiles(deps, stack, from, request)
  const op: Op = plan ? { op: 'transfer.begin', ...plan, stack: { ...of, has } } : placeOp(view, stack, to, has)
  return { op, files, warnings }
}

/**
 * The operations that move the stacks off a node that is drained. A stack that cannot move waits for the node, unless it has
 * volumes that the drain would have to move. @throws as `prepareMove`
 */
export async function evacuateStacks(deps: FilesDeps, from: Node, idOf: (name: string) => string, signal: AbortSignal) {
  const view = deps.store.view()
  const ops = [] as Op[]
  const plans = [] as TransferPlan[]
  for (const stack of composeStacks(view)) {
    if (stack.node !== from.name) continue
    const names = bindingsMovingWithStack(view, stack)
    if (names.length + slotsOfStack(view, stack).length === 0 || activeTransferOf(view, names)?.kind === 'move') continue
    try {
      const request = { id: idOf(stackKey(stack)), to: nodeForStack(view, stack, plans), force: false, signal }
      const { op, warnings } = await prepareMove(deps, stack, from, request)
      // A drain has no way to show a warning before the tasks stop.
      if (warnings.length > 0)
        throw transferError(`${warnings.join('; ')}; to accept that, run \`${stackMoveCommand(stack, request.to.name)}\``)
      if (op.op === 'transfer.begin') plans.push(op)
      else ops.push(op)
    } catch (error) {
      if (!(error instanceof SkeinError) || names.some((name) => view.volume(name)?.automatic === undefined)) throw error
    }
  }
  return { ops, plans }
}

function rejectUnfit(view: StoreView, stack: StackNode, to: Node): void {
  const needsEngine = slotsOfStack(view, stack).some(({ service }) => view.service(service)?.spec.task.image !== undefined)
  const absence = needsEngine || to.state !== 'ready' ? absenceOf(to) : undefined
  const blocker = absence ?? unsuitabilityOf(view, bindingsMovingWithStack(view, stack), to, stack)
  if (blocker !== undefined) throw transferError(`stack ${stack.stack} cannot go to ${to.name}: ${blocker}`)
}

/** A path that tasks only read matters if the new node lacks it. */
async function hostPathsLeft({ store, engines }: FilesDeps, stack: StackNode, from: Node, to: Node): Promise<readonly string[]> {
  const paths = hostPathsOf(store.view(), stack)
  const sources = paths.map(({ source }) => source)
  const inspections = sources.length === 0 ? [] : await engines.call(to.id, 'inspectData', { sources }, readFilesTimeoutMs)
  return paths.flatMap(({ service, source, isWritten }, index) => {
    if (isWritten) return `${service} writes to the host path ${source}, which stays on ${from.name}`
    return inspections[index]?.state === 'missing' ? `${service} reads the host path ${source}, which ${to.name} lacks` : []
  })
}

function rejectLeaving(stack: StackNode, { to, force }: MoveRequest, lines: readonly string[]): void {
  if (force || lines.length === 0) return
  const hint = `copy that to ${to.name} yourself, then run \`${stackMoveCommand(stack, to.name)} --force\``
  const message = [`moving stack ${stack.stack} would leave data behind, so it stays on ${stack.node}`, ...lines, hint].join(
    '\n  ',
  )
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'transfer', reason: 'data-would-be-hidden' })
}

/**
 * Copies the Compose files that the new node lacks, so that `skein compose` works there and backups keep finding them. No task
 * needs them and the old node keeps them, so a failure does not stop the move.
 */
async function copyComposeFiles(deps: FilesDeps, stack: StackNode, from: Node, request: MoveRequest): Promise<void> {
  const { composePaths } = upProject(deps.store.view(), stack)
  for (const path of await presentFiles(deps, from.id, composePaths).catch(() => []))
    if ((await stateOfFiles(deps, request.to.id, path).catch(() => 'data')) === 'missing')
      await copyFiles(deps, unmountedPath(path), from, request)
}

/** Resolves with the reason if the files stay behind. */
async function copyFiles(deps: FilesDeps, project: ProjectPath, from: Node, { to, signal }: MoveRequest) {
  try {
    await new FilesWriter(deps, to.id, project.path, signal).writeAll(readFiles(deps, from, project, signal))
    return undefined
  } catch (error) {
    if (signal.aborted || isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    return `the project path ${project.path} cannot be copied: ${messageOf(error)}`
  }
}

/**
 * Either version of a file may have the edits that matter, so only the user can choose. Resolves with the warnings of a forced move.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
async function checkPresentFiles(
  deps: FilesDeps,
  stack: StackNode,
  present: readonly ProjectPath[],
  from: Node,
  request: MoveRequest,
): Promise<readonly string[]> {
  const { to, force } = request
  const lines = [] as string[]
  for (const project of present)
    if (await differs(deps, project, from, request))
      lines.push(`${to.name} already has ${project.path}, which differs from that on ${from.name}`)
  if (force || lines.length === 0) return lines.map((line) => `${line}; the stack uses it as it is`)
  const message = [
    `moving stack ${stack.stack} would change its project files, so it stays on ${from.name}`,
    ...lines,
    `to take the current files along, rename or delete those on ${to.name}, and repeat the command`,
    `to use those on ${to.name}, run \`${stackMoveCommand(stack, to.name)} --force\``,
  ].join('\n  ')
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'transfer', reason: 'data-would-be-hidden' })
}

/** Files that cannot be compared may differ. */
async function differs(deps: FilesDeps, project: ProjectPath, from: Node, { to, signal }: MoveRequest): Promise<boolean> {
  const digestOn = (node: Node) => digestOfFiles(readFiles(deps, node, project, signal)).catch(() => node.id)
  const [here, there] = await Promise.all([digestOn(from), digestOn(to)])
  return here !== there
}
