/**
 * When a recovery puts a stack in Compose mode on another node, that node may already have an outdated version of its project
 * files. The recovery must not stop for that, so it only warns.
 */

import type { NodeRef } from '../../../model/data/transfer.js'
import { shellName } from '../../../model/data/volume.js'
import type { StackNode } from '../../../model/stacks/stack-node.js'
import { bindingsMovingWithStack, bindingsOfStack } from '../../../protocol/store/resources/stack/data.js'
import { composeStacks, hasLostItsNode, projectPathsOf } from '../../../protocol/store/resources/stack/queries.js'
import type { TransferDeps } from '../transfers/begin.js'
import { stateOfFiles } from './read-files.js'

/** The project paths that the node has. A node that does not respond may have all of them. */
export async function presentPaths(deps: TransferDeps, stack: StackNode, node: string): Promise<readonly string[]> {
  const paths = projectPathsOf(deps.store.view(), stack).map(({ path }) => path)
  const states = await Promise.all(paths.map((path) => stateOfFiles(deps, node, path).catch(() => 'data')))
  return paths.filter((_, at) => states[at] === 'data')
}

export function presentFileWarning(stack: StackNode, nodeName: string, path: string): string {
  return `stack ${stack.stack} uses the ${path} that ${nodeName} already has, which lacks any edits made on ${stack.node}; to get it from a backup, rename it there, run \`skein volume restore ${shellName(path)} --from URL\`, and restart the stack`
}

/** The warnings for the stacks that move to the new node along with this volume. */
export async function warningsOfFollowers(deps: TransferDeps, binding: string, to: NodeRef): Promise<readonly string[]> {
  const [view, warnings] = [deps.store.view(), [] as string[]]
  for (const stack of composeStacks(view)) {
    const followed = hasLostItsNode(view, stack) ? bindingsOfStack(view, stack) : bindingsMovingWithStack(view, stack)
    if (stack.node === to.nodeName || !followed.includes(binding)) continue
    for (const path of await presentPaths(deps, stack, to.node)) warnings.push(presentFileWarning(stack, to.nodeName, path))
  }
  return warnings
}
