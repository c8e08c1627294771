/** Asks a manager what it knows of the leader. */
import type { Link } from '../../../overlay/transport/index.js'
import { wireNameOf } from '../../../protocol/contract/authorize.js'
import { callEnvelope } from '../../../protocol/contract/envelope.js'
import type { Status } from '../../../protocol/contract/status.js'

/** A manager that does not report its status within this time is treated as having no leader. */
const responseTimeoutMs = 2_000

/** Undefined if the manager does not respond. */
export async function statusOf(link: Link): Promise<Status | undefined> {
  const envelope = callEnvelope({}, { requestId: 'status', deadlineMs: responseTimeoutMs }, 'direct')
  // The session channel overtakes ordinary calls. A large call that takes seconds to send must not make this probe fail.
  const o = { deadlineMs: responseTimeoutMs, channel: 'session' } as const
  try {
    return (await link.call(wireNameOf('status'), envelope, o)) as Status
  } catch {
    return undefined
  }
}

/** True if this manager can get writes committed. A leader without a majority does not count, as it will soon step down. */
export async function knowsLeader(link: Link): Promise<boolean> {
  const status = await statusOf(link)
  if (typeof status?.leader !== 'string' || status.diskStalled) return false
  const { leader, node, quorum } = status
  return leader !== node || quorum.reachable > quorum.voters / 2
}
