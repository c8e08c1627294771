/** A killed in-memory manager can never vote again. The next manager that joins with its name replaces it. */

import { messageOf, SkeinError } from '../../../base/errors.js'
import { heldName, type Node } from '../../../model/nodes/node.js'
import type { JoinRequest } from '../../../protocol/contract/peers/join.js'
import type { Store } from '../../../protocol/store/store.js'
import type { ControlDeps } from '../api/deps.js'
import { type RetireDeps, retireManager } from './retire.js'

export interface ReplaceDeps extends RetireDeps, Pick<ControlDeps, 'checkRemovable' | 'logger'> {
  readonly store: Store
  isLinked(node: string): boolean
}

type Newcomer = Pick<JoinRequest, 'id' | 'role' | 'name' | 'address' | 'isEphemeral'>

/** Below the 5 s that a newcomer waits for its response. */
const retireWithinMs = 4_000

/**
 * Finds the unlinked in-memory managers with the name of a joining in-memory manager. A manager with a data directory
 * is never replaced. It may return, even at another address, and removal is permanent.
 */
export function managersReplacedBy(
  { id, role, name, address, isEphemeral }: Newcomer,
  nodes: Iterable<Node>,
  isLinked: (node: string) => boolean,
): readonly Node[] {
  if (role !== 'manager' || isEphemeral !== true || address === '') return []
  const isMeant = (node: Node): boolean => node.isEphemeral === true && node.name === name
  return [...nodes].filter((node) => node.role === 'manager' && node.id !== id && isMeant(node) && !isLinked(node.id))
}

/**
 * Removes the managers that the joining node replaces. If a removal would risk the quorum, the name stays taken.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the manager with the same name is not yet known to be down; retry later
 */
export async function replaceLost(deps: ReplaceDeps, request: JoinRequest): Promise<void> {
  const { store, logger, checkRemovable, isLinked } = deps
  for (const lost of managersReplacedBy(request, store.view().nodes(), isLinked)) {
    const { id, name, state, address } = lost
    if (address !== request.address && state !== 'down') {
      const message = `a manager named ${name} (${id}, ${state}) is not known to be gone; if it is, try again in half a minute; if not, give this one another name`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, {
        what: state === 'ready' ? heldName.alive : heldName.silent,
        reason: 'name-held',
      })
    }
    try {
      checkRemovable(lost)
      await retireManager(deps, lost, { deadlineMs: retireWithinMs })
      await store.submit([{ op: 'node.remove', id }], { by: 'leader' })
      logger.info(
        { lost: name, next: request.name },
        'a manager without a directory was killed, and the next one takes its place',
      )
    } catch (error) {
      logger.warn({ lost: name, error: messageOf(error) }, `the lost manager ${name} still counts: ${messageOf(error)}`)
    }
  }
}
