/**
 * A breadth-first search of a scope's histories. Whole peers cannot be copied, so each history is played from its beginning. One
 * that reaches a known state ends there, and one that violates a property is not extended.
 */
import { UsageError } from '../replay.js'
import { moments, type Opening, type Played, play } from './play.js'
import type { Violation } from './properties.js'
import type { Scope } from './scopes.js'

export interface SearchOptions {
  readonly depth: number
  /** Called for each history that violates a property, the shortest first. */
  onViolation(history: string, violation: Violation): void
}

export interface SearchResult {
  /** The histories that were played to their end. */
  readonly histories: number
  /** Those that reached a known state. */
  readonly repeats: number
  /** How many histories needed each exception. */
  readonly excuses: ReadonlyMap<string, number>
}

interface Node {
  readonly history: readonly string[]
  readonly timeouts: readonly NonNullable<Opening['timeout']>[]
}

export async function search(scope: Scope, { depth, onViolation }: SearchOptions): Promise<SearchResult> {
  const [known, result] = [new Set<string>(), { histories: 0, repeats: 0, excuses: new Map<string, number>() }]
  const isNew = (state: string): boolean => known.size < known.add(state).size
  let level: readonly Node[] = [{ history: [scope.first], timeouts: [] }]
  const last = scope.isWide ? Math.max(0, depth - 1) : depth
  for (let used = 0; used <= last; used++) {
    const next: Node[] = []
    const due = scope.moments.map((moment) => (used === 0 || moment === 'settled' ? moment : 'now'))
    for (const node of level) {
      const { violation, openings, excuses } = await play(scope, node.history, { timeouts: node.timeouts, isNew })
      result[violation === undefined && openings.length === 0 ? 'repeats' : 'histories']++
      for (const name of excuses) result.excuses.set(name, (result.excuses.get(name) ?? 0) + 1)
      if (violation !== undefined) onViolation(node.history.join(), violation)
      else if (used < last)
        for (const opening of openings.filter(({ moment }) => due.includes(moment)))
          for (const name of scope.actions) if (opening.possible.includes(name)) next.push(extend(node, opening, name))
    }
    level = next
  }
  return result
}

/** Plays one history. The deadline of each `timeout` comes from a play of what precedes it. */
export async function replay(scope: Scope, history: readonly string[]): Promise<Played> {
  const timeouts: Node['timeouts'][number][] = []
  for (const [at, name] of history.entries()) {
    if (name !== 'timeout') continue
    const moment = moments.find((each) => each === history[at - 1])
    const { openings } = await play(scope, history.slice(0, moment ? at - 1 : at), { timeouts })
    const { timeout } = openings.find((each) => each.moment === (moment ?? 'now')) ?? {}
    if (timeout === undefined) throw new UsageError("'timeout' is not possible here")
    timeouts.push(timeout)
  }
  return await play(scope, history, { timeouts })
}

function extend({ history, timeouts }: Node, { moment, timeout }: Opening, name: string): Node {
  return {
    history: [...history, ...(moment === 'now' ? [] : [moment]), name],
    timeouts: name === 'timeout' && timeout !== undefined ? [...timeouts, timeout] : timeouts,
  }
}
