/** A pending task's position among those that wait for CPU or memory, and how `skein task why` describes it. Pure. */

/** A service whose tasks wait for capacity. */
export interface WaitingService {
  readonly namespace: string
  readonly service: string
  readonly priority: number
  /** Its namespace's dominant share: the larger of its fractions of the cluster's CPU and memory, from 0 to 1. */
  readonly share: number
  readonly weight: number
}

export interface QueuePosition {
  readonly own: WaitingService
  /** The first `aheadNamedMax` of the `aheadCount` services that get capacity earlier. */
  readonly ahead: readonly WaitingService[]
  readonly aheadCount: number
  /** The namespace that holds the largest share. */
  readonly largest: Pick<WaitingService, 'namespace' | 'share'>
}

export const aheadNamedMax = 3

/** @param seesAll False for a caller who must not learn any names or figures of other namespaces. */
export function describeQueuePosition({ own, ahead, aheadCount, largest }: QueuePosition, seesAll: boolean): string {
  const isSeen = ({ namespace }: Pick<WaitingService, 'namespace'>): boolean => seesAll || namespace === own.namespace
  const names = ahead.map((other) => {
    if (!isSeen(other)) return `tasks of another namespace (${causeOf(other, own)})`
    const name = other.namespace === own.namespace ? other.service : `${other.service} of namespace ${other.namespace}`
    return `${name} (${causeOf(other, own)})`
  })
  const more = aheadCount > ahead.length ? ` and ${seesAll ? `${aheadCount - ahead.length} more` : 'others'}` : ''
  const position = ahead.length === 0 ? 'it is first in line' : `it waits behind ${[...new Set(names)].join(', ')}${more}`
  const holder =
    seesAll && largest.namespace !== own.namespace ? `, and ${largest.namespace} holds ${percent(largest.share)}` : ''
  const shareText = `namespace ${own.namespace} holds ${percent(own.share)} of the cluster at weight ${own.weight}${holder}`
  return `${position}, with priority ${own.priority}; ${shareText}; no task is stopped for it, and smaller tasks that fit go first`
}

function causeOf(other: WaitingService, own: WaitingService): string {
  if (other.priority > own.priority) return 'higher priority'
  return other.share / other.weight < own.share / own.weight ? 'smaller share' : 'waiting longer'
}

function percent(share: number): string {
  return `${Math.round(share * 100)}%`
}
