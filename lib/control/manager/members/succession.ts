/** Chooses the manager to which a stopping leader transfers its Raft leadership. Members are identified by Raft id. Pure. */
import type { ConfChangeSingle, ConfState } from '../../../raft/core/state.js'
import { type DesiredMember, type MemberProgress, planRoles } from './roles.js'
import { isSingleHandOver } from './votes.js'

export interface SuccessionView {
  readonly self: number
  readonly conf: ConfState
  readonly commitIndex: number
  readonly progress: ReadonlyMap<number, MemberProgress>
  /** Voters that respond now, the leader among them. */
  readonly responsive: ReadonlySet<number>
  /** The other managers that still run. Those with `isStopping` are finishing their jobs. */
  readonly staying: readonly (DesiredMember & { readonly isStopping?: true | undefined })[]
}

export type SuccessionStep =
  | { readonly type: 'hand-over'; readonly to: number }
  /** A step towards another voter. Without a successor, the cluster's state would be lost with this manager. */
  | { readonly type: 'change'; readonly change: ConfChangeSingle }

/** The reachable voter with the longest log, among those that still run. One that is finishing its jobs comes last. */
export function successorOf({ self, conf, progress, responsive, staying }: SuccessionView): number | undefined {
  const matchOf = (id: number): number => progress.get(id)?.match ?? 0
  const stays = new Set(staying.map(({ raftId }) => raftId))
  const heirs = conf.voters.filter((id) => id !== self && stays.has(id) && responsive.has(id))
  const rankOf = (id: number): number => Number(staying.some(({ raftId, isStopping }) => raftId === id && isStopping))
  return heirs.sort((a, b) => rankOf(a) - rankOf(b) || matchOf(b) - matchOf(a))[0]
}

/**
 * Plans the next step for a leader that leaves permanently. Returns undefined if the leader must wait. If all other managers are
 * new or standby, one of them is made a voter first.
 */
export function planSuccession(view: SuccessionView): SuccessionStep | undefined {
  const to = successorOf(view)
  if (to !== undefined) return { type: 'hand-over', to }
  const own: DesiredMember = { raftId: view.self, node: '' }
  const step = planRoles({ ...view, wanted: [own, ...view.staying], leaving: [], votes: 'all' })
  return step?.type === 'change' ? step : undefined
}

interface Departure extends Pick<SuccessionView, 'self' | 'conf' | 'staying'> {
  /** The number of voters that this manager reaches, including itself. */
  readonly linked: number
  /** The number of voters above which absent managers lose their vote. */
  readonly floor: number
  /** The cluster expects only one manager. With two voters, the one that stops then always gives up its vote. */
  readonly isSingle: boolean
}

/** Whether a manager that is about to exit can expect the leader to take its vote. */
export function awaitsDemotion({ self, conf, staying, linked, floor, isSingle }: Departure): boolean {
  const { size } = new Set([...conf.voters, ...staying.map(({ raftId }) => raftId)])
  const isDispensable =
    size > floor || (isSingleHandOver(isSingle, conf.voters.length) && staying.some(({ isStopping }) => !isStopping))
  return conf.voters.includes(self) && isDispensable && staying.length > 0 && linked * 2 > conf.voters.length
}
