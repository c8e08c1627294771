import type { Node } from '../../model/nodes/node.js'

/** Rounds in which all live nodes must confirm a challenge. After them, one listening node is enough. */
const patientRounds = 5

interface ChallengeResponse {
  readonly node: Pick<Node, 'id' | 'state'>
  readonly problem?: string | undefined
}

/**
 * Whether the authority may be asked to fetch a challenge. Just after its restart, a leader's own node still counts as down,
 * although its proxy serves. That proxy would redirect the challenge, so silence never counts as confirmation. Pure.
 */
export function evaluateChallenge(
  responses: readonly ChallengeResponse[],
  leader: string,
  round: number,
): 'published' | 'again' | 'failed' {
  const live = responses.filter(({ node }) => node.state !== 'down' || node.id === leader)
  const confirmed = live.filter(({ problem }) => problem === undefined)
  if (responses.every(({ node }) => node.state === 'down')) return 'again'
  if (confirmed.length === live.length) return 'published'
  if (round < patientRounds) return 'again'
  return confirmed.length > 0 ? 'published' : 'failed'
}
