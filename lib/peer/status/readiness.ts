import type { Status } from '../../protocol/contract/status.js'

interface ReadinessInput {
  readonly phase: 'starting' | 'running' | 'stopping'
  /** Whether the peer is in contact with a leader. */
  readonly isInContact: boolean
  readonly isDiskStalled?: boolean
  /** Undefined until the peer knows its cluster. */
  readonly status: Pick<Status, 'role' | 'leader' | 'quorum' | 'commitIndex' | 'appliedIndex'> | undefined
}

/** A burst of writes stays below this backlog. A manager above it answers watches from old data. */
const unappliedMax = 10_000

/** The reasons that /readyz reports. Empty if the peer is ready. */
export function notReadyReasons({ phase, isInContact, isDiskStalled, status }: ReadinessInput): string[] {
  const reasons = phase === 'running' ? [] : [`the peer is ${phase}`]
  if (status === undefined || phase === 'stopping') return reasons
  if (!isInContact) {
    const what = status.role === 'manager' && status.leader === undefined ? 'no leader is known' : 'no session with a leader'
    reasons.push(`${what}; connected to ${status.quorum.reachable} of ${status.quorum.voters} managers`)
  }
  if (isDiskStalled) reasons.push('its disk takes no writes')
  const unapplied = status.commitIndex - status.appliedIndex
  if (unapplied > unappliedMax) reasons.push(`${unapplied} committed entries are not applied yet`)
  return reasons
}
