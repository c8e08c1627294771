/** Who leads after a manager that stops. Pure. */
import type { ConfChangeSingle, ConfState } from '../../raft/core/state.js'
import { type MemberProgress, planRoles, type WantedMember } from './roles.js'

export interface SuccessionView {
  readonly self: number
  readonly conf: ConfState
  readonly commitIndex: number
  readonly progress: ReadonlyMap<number, MemberProgress>
  /** Voters that answer now, the leader among them. */
  readonly answering: ReadonlySet<number>
  /** The other managers that have not stopped, by their records. */
  readonly staying: readonly WantedMember[]
}

export type SuccessionStep =
  | { readonly type: 'hand-over'; readonly to: number }
  /** On the way to another voter: what this manager knows would end with it. */
  | { readonly type: 'change'; readonly change: ConfChangeSingle }

/** The voter that is to lead next: it stays, it answers, and has most of the log. */
export function successorOf({ self, conf, progress, answering, staying }: SuccessionView): number | undefined {
  const matchOf = (id: number): number => progress.get(id)?.match ?? 0
  const stays = new Set(staying.map(({ raftId }) => raftId))
  const heirs = conf.voters.filter((id) => id !== self && stays.has(id) && answering.has(id))
  return heirs.sort((a, b) => matchOf(b) - matchOf(a))[0]
}

/**
 * The next step of a leader that leaves for good, undefined while it has to wait. Where no other manager votes yet (each was started a moment
 * ago, or is a spare one), one is made a voter first.
 */
export function planSuccession(view: SuccessionView): SuccessionStep | undefined {
  const to = successorOf(view)
  if (to !== undefined) return { type: 'hand-over', to }
  const own: WantedMember = { raftId: view.self, node: '' }
  const step = planRoles({ ...view, wanted: [own, ...view.staying], leaving: [], votes: 'all' })
  return step?.type === 'change' ? step : undefined
}
