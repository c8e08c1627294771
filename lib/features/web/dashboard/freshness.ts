/** Decides whether the dashboard's data is current, and says why it is not. Runs in the browser. */
import type { DashboardRows, StatusRow } from './protocol.js'

export interface Connection {
  /** The dashboard's server is out of reach. */
  readonly isLost: boolean
  /** The tables have not arrived since the stream was opened, or the tab is hidden. */
  readonly isCatchingUp: boolean
  readonly faults: readonly DashboardRows['faults'][]
  readonly status: StatusRow | undefined
}

export interface Freshness {
  readonly state: 'live' | 'connecting' | 'out of date'
  /** The notice, if the data is out of date. */
  readonly why: string | undefined
  /** A manager responds, so its view of the leader and of the other managers is current, even if nothing else is. */
  readonly isStatusCurrent: boolean
}

export function freshnessOf(connection: Connection): Freshness {
  const { isLost, isCatchingUp, faults, status } = connection
  const why = whyOutOfDate(connection)
  const isConnected = !isLost && !isCatchingUp && status !== undefined
  return {
    state: why !== undefined ? 'out of date' : isConnected ? 'live' : 'connecting',
    why,
    isStatusCurrent: isConnected && !faults.some(({ id }) => id === 'status'),
  }
}

function whyOutOfDate({ isLost, faults, status }: Connection): string | undefined {
  if (isLost) return 'The dashboard’s server is not responding. Reconnecting.'
  const fault = faults.find(({ id }) => id === 'status') ?? faults[0]
  if (fault?.id !== 'status' && status !== undefined && status.leader === undefined)
    return status.reachable > status.voters / 2 ? 'No leader: an election is in progress.' : 'No leader.'
  return fault && `Cannot read the ${fault.id === 'status' ? 'cluster’s state' : fault.id}: ${fault.why}.`
}
