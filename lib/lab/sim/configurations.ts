import type { ConfState, RaftId } from '../../raft/core/state.js'

/**
 * Quorum rules for the Raft simulator's checks. They deliberately share no code with the Raft core, so that a bug there is not
 * repeated here.
 *
 * Source: Ongaro 2014 §4.3 (joint consensus: a decision needs a majority of both halves, the old and the new voters).
 */
export function hasQuorum(config: ConfState, agrees: (node: RaftId) => boolean): boolean {
  return hasMajority(config.voters, agrees) && (config.votersOutgoing.length === 0 || hasMajority(config.votersOutgoing, agrees))
}

function hasMajority(voters: readonly RaftId[], agrees: (node: RaftId) => boolean): boolean {
  let count = 0
  for (const voter of voters) if (agrees(voter)) count++
  return count * 2 > voters.length
}

/** True if every quorum of one configuration intersects every quorum of the other. */
export function quorumsIntersect(one: ConfState, other: ConfState): boolean {
  const nodes = [...new Set([...votersOf(one), ...votersOf(other)])]
  // Try every split of the nodes into two sides, as a bit mask. A quorum on each side means two disjoint quorums.
  for (let side = 0; side < 1 << nodes.length; side++) {
    const isOnSide = (node: RaftId): boolean => (side & (1 << nodes.indexOf(node))) !== 0
    if (hasQuorum(one, isOnSide) && hasQuorum(other, (node) => !isOnSide(node))) return false
  }
  return true
}

export function isJoint(config: ConfState): boolean {
  return config.votersOutgoing.length > 0
}

/** Voters of both halves, each once. */
export function votersOf(config: ConfState): readonly RaftId[] {
  return isJoint(config) ? [...new Set([...config.voters, ...config.votersOutgoing])] : config.voters
}

/** Voters and learners, each once. */
export function membersOf(config: ConfState): readonly RaftId[] {
  return [...new Set([...config.voters, ...config.votersOutgoing, ...config.learners, ...config.learnersNext])]
}

/** A canonical text for the configuration, independent of list order. */
export function configText(config: ConfState): string {
  const list = (ids: readonly RaftId[]): string => [...ids].sort((a, b) => a - b).join(',')
  const outgoing = isJoint(config) ? ` out(${list(config.votersOutgoing)})` : ''
  const learners = config.learners.length > 0 ? ` learn(${list(config.learners)})` : ''
  const next = config.learnersNext.length > 0 ? ` next(${list(config.learnersNext)})` : ''
  return `(${list(config.voters)})${outgoing}${learners}${next}${config.autoLeave ? ' auto' : ''}`
}

/** What is wrong with the configuration by itself; undefined when nothing is. */
export function configFault(config: ConfState): string | undefined {
  const voters = votersOf(config)
  if (config.voters.length === 0) return 'no voter'
  for (const learner of config.learners) if (voters.includes(learner)) return `${learner} is learner and voter`
  for (const next of config.learnersNext) {
    if (!config.votersOutgoing.includes(next)) return `${next} shall become a learner but is no outgoing voter`
  }
  if (!isJoint(config) && config.autoLeave) return 'leaves automatically but is not joint'
  if (!isJoint(config) && config.learnersNext.length > 0) return 'learnersNext outside a joint configuration'
  return undefined
}
