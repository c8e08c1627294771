/** A manager in memory that was killed can never vote again: the next one at its address, or of its name, takes its place. */
import type { JoinRequest } from '../../api/join.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { heldName, type Node } from '../../model/node.js'
import type { Store } from '../../store/store.js'
import { type RetireWorld, retire } from './retire.js'

export interface ReplaceWorld extends RetireWorld {
  readonly store: Store
  readonly logger: Logger
  isLinked(node: string): boolean
  /** Throws when removing this manager would risk the quorum. */
  checkRemovable(node: Node): void
}

type Newcomer = Pick<JoinRequest, 'id' | 'role' | 'name' | 'address' | 'isEphemeral'>

/** Below the 5 s that a newcomer waits for its answer. */
const retireWithinMs = 4_000

/**
 * The managers whose place a newcomer in memory takes: those that kept nothing, at its address or of its name. One with a directory may come
 * back, at another address too, and would be refused for ever.
 */
export function lostBefore(
  { id, role, name, address, isEphemeral }: Newcomer,
  nodes: Iterable<Node>,
  isLinked: (node: string) => boolean,
): readonly Node[] {
  if (role !== 'manager' || isEphemeral !== true || address === '') return []
  const isMeant = (node: Node): boolean => node.isEphemeral === true && (node.address === address || node.name === name)
  return [...nodes].filter((node) => node.role === 'manager' && node.id !== id && isMeant(node) && !isLinked(node.id))
}

/**
 * Where the quorum cannot spare a lost one, the newcomer joins beside it.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION: the one of its name is not known to be gone yet, ask again
 */
export async function replaceLost(world: ReplaceWorld, request: JoinRequest): Promise<void> {
  const { store, logger, checkRemovable, isLinked } = world
  for (const lost of lostBefore(request, store.view().nodes(), isLinked)) {
    const { id, name, state, address } = lost
    if (address !== request.address && state !== 'down') {
      const words = `a manager named ${name} (${id}, ${state}) is not known to be gone; if it is, try again in half a minute; if not, give this one another name`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: state === 'ready' ? heldName.alive : heldName.silent })
    }
    try {
      checkRemovable(lost)
      await retire(world, lost, { deadlineMs: retireWithinMs })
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
