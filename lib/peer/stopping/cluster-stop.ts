/** When a whole cluster stops, the last to go have nobody who could record what they say, and need not wait for an answer. */
import type { Membership } from '../../dispatcher/index.js'

export interface DesertionWorld {
  readonly membership: Pick<Membership, 'member' | 'observe'>
  /** Node ids; undefined on a worker, which does not know who votes. */
  voters(): readonly string[] | undefined
  /** Node ids. */
  managers(): readonly string[]
}

/** Whether so many have said goodbye that nothing can be recorded any more. Who is only silent may come back. */
export function isDeserted({ membership, voters, managers }: DesertionWorld): boolean {
  const hasLeft = (node: string): boolean => membership.member(node)?.state === 'left'
  const voting = voters()
  if (voting !== undefined) return voting.filter(hasLeft).length * 2 >= voting.length && voting.length > 0
  const known = managers()
  return known.length > 0 && known.every(hasLeft)
}

/** Calls back once it is so; returns how to stop looking. */
export function whenDeserted(world: DesertionWorld, act: () => void): () => void {
  const look = (): void => {
    if (isDeserted(world)) act()
  }
  const undo = world.membership.observe(look)
  look()
  return undo
}
