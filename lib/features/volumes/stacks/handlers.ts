/**
 * The managers' RPC handlers that move a stack in Compose mode, which runs on a single node, and that restore its project files:
 * the read-only bind mounts from its project directory. A restore calls `stacks.openFiles`, then `stacks.feedFiles` for each
 * chunk, and ends with an empty chunk.
 */

import { SkeinError } from '../../../base/errors.js'
import type { CallContext, Handlers } from '../../../control/manager/api/handlers.js'
import { idFrom } from '../../../control/manager/api/object-id.js'
import type { CommandWriter } from '../../../control/manager/api/writer.js'
import { isMeantToRun } from '../../../control/orchestrator/task-predicates.js'
import { absenceOf } from '../../../control/orchestrator/volumes/targets.js'
import { isActive } from '../../../model/data/transfer.js'
import { describeData, shellName } from '../../../model/data/volume.js'
import { composeStackOf, type StackNode, stackConstraintOf } from '../../../model/stacks/stack-node.js'
import { isTerminal } from '../../../model/tasks/task.js'
import { defaultNamespace, inNamespace } from '../../../model/tenants/namespace.js'
import { isAllowed } from '../../../model/tenants/tenant.js'
import type { BegunStackMove, stackMoveMethods } from '../../../protocol/contract/data/stack-moves.js'
import { findNode } from '../../../protocol/store/queries.js'
import { bindingsOfStack } from '../../../protocol/store/resources/stack/data.js'
import { hasLostItsNode, membersOf, projectPathsOf, stackNodeOf } from '../../../protocol/store/resources/stack/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { surveyNode } from '../slots/controller.js'
import { transferError } from '../transfers/begin.js'
import { nodeForStack, placeOp, prepareMove } from './move.js'
import { presentFileWarning, presentPaths } from './present-files.js'
import { type Project, presentFiles, projectsIn, upProject } from './projects.js'
import { type FilesDeps, stateOfFiles } from './read-files.js'
import { FilesWriter } from './write-files.js'

const never = new AbortController().signal

export function stackMoveHandlers(deps: FilesDeps, { submit, once }: CommandWriter): Handlers<keyof typeof stackMoveMethods> {
  const view = () => deps.store.view()
  const arrived = ({ stack, namespace, node }: Project['stack'], path: string) =>
    deps.store.submit([{ op: 'stackNode.filesArrived', stack, ...inNamespace(namespace), node, paths: [path] }], {
      by: 'leader',
    })
  return {
    'stacks.move': async ({ stack: name, node, force }, context) => {
      const [stack, to] = [stackNamed(view(), context, name), findNode(view(), node)]
      const moves = [...view().transfers()].filter((each) => each.stack && stackKey(each.stack) === stackKey(stack))
      const known = moves.find((each) => each.to.node === to.id && (isActive(each) || each.phase === 'starting'))
      // `services` lists those that the client then waits for. It is emptied below if they may lack data or files.
      const result = { from: stack.node, to: to.name, files: [], warnings: [], services: runningServicesOf(view(), stack) }
      if (known !== undefined) return { ...result, from: known.from.nodeName, transfer: known.id }
      if (stack.node === to.name) return result
      const from = view().nodeByName(stack.node)
      // The old node has left the cluster, so nothing can be copied. Only record the new node.
      if (from === undefined) {
        await once(context, () => submit([placeOp(view(), stack, to)], context))
        const present = await presentPaths(deps, stack, to.id)
        const lost = lostDataMessages(view(), stack, present)
        const warnings = [...lost, ...present.map((path) => presentFileWarning(stack, to.name, path))]
        return { ...result, warnings, ...(warnings.length > 0 && { services: [] }) }
      }
      if (membersOf(view(), stack).every(({ spec }) => stackConstraintOf(spec) === undefined))
        throw transferError(`every service of stack ${name} has its own placement; change \`deploy.placement\` in the file`)
      if (projectPathsOf(view(), stack).length > 0) rejectWithoutHostPaths(view(), context)
      // A volume from before level 8 may have no record yet.
      if (from.state === 'ready') await surveyNode(deps, from, (ops) => deps.store.submit(ops, { by: 'leader' }))
      const id = idFrom(context.requestId)
      const { op, files, warnings } = await prepareMove(deps, stack, from, { id, to, force, signal: context.signal ?? never })
      await once(context, () => submit([op], context))
      const has = op.op === 'transfer.begin' ? op.stack?.has : op.op === 'stackNode.place' ? op.has : undefined
      const isComplete = has?.length === projectPathsOf(view(), stack).length
      return { ...result, files, warnings, ...(view().transfer(id) && { transfer: id }), ...(!isComplete && { services: [] }) }
    },
    // Returns an `offset` only if the caller should send the files. Existing files are never overwritten. Without `isNamed`, only
    // a path that the stack still waits for, a mount of a stack that is down, or the first Compose file on a node is restored.
    'stacks.openFiles': async ({ stack: name, path, to, isNamed }, context) => {
      const down = downProject(view(), context, name)
      if (down !== undefined) {
        const isMounted = down.mounted.some((each) => each.path === path) && view().nodeByName(down.stack.node) !== undefined
        if (!isNamed && !isMounted && !(await lacksComposeFiles(deps, down, path))) return { node: down.stack.node }
        const node = writableNodeOf(view(), context, down, path)
        if ((await stateOfFiles(deps, node.id, path)) === 'data') return { node: node.name }
        return { node: node.name, offset: await new FilesWriter(deps, node.id, path, context.signal ?? never).begin() }
      }
      const before = stackNamed(view(), context, name)
      if (!pathsOf(upProject(view(), before)).includes(path) && !isNamed) return { node: before.node }
      const warnings: string[] = []
      if (hasLostItsNode(view(), before)) {
        const node = to === undefined ? nodeForStack(view(), before) : findNode(view(), to)
        await once(context, () => submit([placeOp(view(), before, node)], context))
        for (const each of await presentPaths(deps, before, node.id)) warnings.push(presentFileWarning(before, node.name, each))
      }
      const stack = stackNamed(view(), context, name)
      const project = upProject(view(), stack)
      const isAwaited = [...stack.awaited, ...(stack.composeFiles ?? [])].includes(path)
      if (!isNamed && !isAwaited && !(await lacksComposeFiles(deps, project, path))) return { node: stack.node, warnings }
      const node = writableNodeOf(view(), context, project, path)
      if ((await stateOfFiles(deps, node.id, path)) !== 'data')
        return { node: node.name, warnings, offset: await new FilesWriter(deps, node.id, path, context.signal ?? never).begin() }
      await arrived(stack, path)
      return { node: node.name, warnings }
    },
    'stacks.feedFiles': async ({ stack: name, path, offset, data }, context) => {
      const project = downProject(view(), context, name) ?? upProject(view(), stackNamed(view(), context, name))
      const writer = new FilesWriter(deps, writableNodeOf(view(), context, project, path).id, path, context.signal ?? never)
      if (data.length > 0) await writer.feed(offset, data)
      else await writer.finish(offset).then(() => arrived(project.stack, path))
      return null
    },
  }
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION */
function stackNamed(view: StoreView, { namespace }: CallContext, name: string): StackNode {
  const of = { stack: name, ...inNamespace(namespace) }
  const stack = membersOf(view, of).length === 0 ? undefined : stackNodeOf(view, of)
  if (stack !== undefined) return stack
  const isDown = [...view.retainedServices()].some(
    (each) => stackKey(each) === stackKey(of) && each.removed !== undefined && composeStackOf(each.removed) !== undefined,
  )
  const message = isDown
    ? `stack ${name} is down, so it has no services to move; run skein compose up -d first, and then skein compose stop if they must not run`
    : `no stack "${name}" runs in Compose mode; the data of other stacks moves with \`skein volume move\``
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'stack', ref: name })
}

/** Undefined unless all of the stack's services are down. */
function downProject(view: StoreView, { namespace }: CallContext, name: string): Project | undefined {
  const of = { stack: name, ...inNamespace(namespace) }
  return membersOf(view, of).length > 0 ? undefined : projectsIn(view).find(({ stack }) => stackKey(stack) === stackKey(of))
}

/**
 * Whether the path is a Compose file, and the stack's node has none. Beside others, a missing one may have been deleted on purpose,
 * and its return would change the next deploy.
 */
async function lacksComposeFiles(deps: FilesDeps, { stack, composePaths }: Project, path: string): Promise<boolean> {
  const node = deps.store.view().nodeByName(stack.node)
  if (node === undefined || !composePaths.includes(path)) return false
  return (await presentFiles(deps, node.id, composePaths)).length === 0
}

function pathsOf({ mounted, composePaths }: Project): readonly string[] {
  return [...mounted.map(({ path }) => path), ...composePaths]
}

/**
 * The node to write the path on. Only a project path that a service mounts, or a Compose file, may be written.
 * @throws {SkeinError}
 */
function writableNodeOf(view: StoreView, context: CallContext, project: Project, path: string) {
  const { stack } = project
  rejectWithoutHostPaths(view, context)
  if (!pathsOf(project).includes(path))
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `stack ${stack.stack} mounts no project files at ${path}`, {
      kind: 'volume',
      ref: path,
    })
  const node = view.nodeByName(stack.node)
  const absence = node === undefined ? `${stack.node} is gone` : absenceOf(node)
  if (node === undefined || absence !== undefined) throw transferError(`${path} cannot be restored: ${absence}`)
  return node
}

/** Checks the permission again, because it may have been revoked since the services were deployed. */
function rejectWithoutHostPaths(view: StoreView, { namespace }: CallContext): void {
  if (namespace === defaultNamespace || isAllowed('host-paths', view.namespace(namespace)?.allow)) return
  throw transferError(
    `namespace ${namespace} needs the permission host-paths to write project files to a node; ask the cluster's admin`,
  )
}

function runningServicesOf(view: StoreView, stack: StackNode): BegunStackMove['services'] {
  const runs = (id: string) => [...view.tasksOfService(id)].some((task) => isMeantToRun(task) && !isTerminal(task.observed))
  return membersOf(view, stack).flatMap(({ id, spec }) =>
    stackConstraintOf(spec) !== undefined && spec.mode?.job === undefined && runs(id) ? { id, name: spec.name } : [],
  )
}

/** What a stack has lost with its node. */
function lostDataMessages(view: StoreView, stack: StackNode, present: readonly string[]): readonly string[] {
  const waits = (what: string, name: string) =>
    `${what} was on ${stack.node}, so its tasks wait; restore it with \`skein volume restore ${shellName(name)} --from URL\``
  const lost = bindingsOfStack(view, stack).filter(
    (name) => !view.volume(name)?.automatic && view.node(volumeOwnerOf(view, name)?.node ?? '') === undefined,
  )
  return [
    ...lost.map((name) => waits(`the ${describeData(name)}`, name)),
    ...projectPathsOf(view, stack)
      .filter(({ path }) => !present.includes(path))
      .map(({ path }) => waits(`the project path ${path}`, path)),
  ]
}
