import type { Node } from '../../model/nodes/node.js'

/** Rounds in which all live nodes must confirm a challenge. After them, one listening node is enough. */
const roundsRequiringAllNodes = 5

interface ChallengeResponse {
  readonly node: Pick<Node, 'id' | 'state'>
  readonly problem?: string | undefined
}

/**
 * Decides whether enough of the nodes' proxies serve an ACME http-01 challenge for the certificate authority to be asked to fetch
 * it. Pure.
 *
 * Just after a restart, the leader's own node still counts as down, although its proxy is serving. That proxy would redirect the
 * challenge, so it has to confirm too.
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
  if (round < roundsRequiringAllNodes) return 'again'
  return confirmed.length > 0 ? 'published' : 'failed'
}
