/**
 * The Raft grader's fuzzing scenario: a weighted random sequence of elections, message deliveries, commands, crashes and
 * snapshots. Each row of `moves` gives the first stage that uses the move, and its weight. The simulation's checkers detect
 * violations.
 *
 * `d` drives the simulated servers. `exchange` delivers a request and its reply, and `flow` a server's pending messages. `wake`
 * runs a server's clock until it sends a request. `install` elects a leader that all follow. `examine` restarts a server to check
 * what it persisted, and `settle` requires progress on a healthy network.
 */
import { pick, randomBelow } from '../../../base/random.js'
import type { CrashPoint, GraderMessage } from '../actions.js'
import type { Scenario, ScenarioDirector } from '../director.js'
import { type GraderStage, stages } from '../report.js'

const movesPerRun = 30
/** A server crashes right after its first effect of the chosen kind. `reply` is listed twice to make it more likely. */
const crashPoints: readonly CrashPoint[] = ['reply', 'reply', 'call', 'store', 'apply']

/** Whole moves, such as an election by a bare majority, reach deep states far sooner than single random deliveries do. */
export function randomFaults(stage: GraderStage): Scenario {
  const has = (from: GraderStage): boolean => stages.indexOf(stage) >= stages.indexOf(from)
  return {
    name: 'random faults',
    play(d) {
      const { sim, random } = d
      const anyServer = (): number => pick(random, d.all) as number
      const leader = (): number => sim.checker.leaderAmong(d.all)?.id ?? anyServer()
      const mostlyLeader = (): number => (d.chance(0.8) ? leader() : anyServer())
      const someBut = (id: number): number[] => d.allBut(id).filter(() => d.chance(0.6))
      const heartbeat = (id: number): void => d.heartbeat(id, someBut(id))
      const crash = (): CrashPoint | undefined => (has('persistence') && d.chance(0.15) ? pick(random, crashPoints) : undefined)
      const deliverSome = (messages: () => readonly GraderMessage[]): void => {
        for (let left = 1 + randomBelow(random, 6); left > 0; left--) {
          const message = pick(random, messages())
          if (message !== undefined && d.chance(0.5)) d.exchange(message, crash())
          else if (message !== undefined) d.deliver(message, crash())
        }
      }
      const action = (kind: 'wake' | 'submit' | 'snapshot', server: number): void => {
        const point = crash()
        d.perform({ kind, server, ...(point && { crash: point }) })
      }
      const moves: (readonly [from: GraderStage, weight: number, move: (id: number) => unknown])[] = [
        ['election', 2, (id) => d.elect(id, d.majorityWith(id))],
        ['election', 1, (id) => d.flow(id, someBut(id), { exchangesMax: 1 + randomBelow(random, 6) })],
        ['election', has('replication') ? 1 : 3, (id) => action('wake', id)],
        ['election', 2, () => heartbeat(mostlyLeader())],
        ['election', 4, () => deliverSome(() => d.pending().slice(-12))],
        ['election', 3, () => deliverSome(() => sim.messages.slice(d.chance(0.5) ? -40 : 0))],
        ['replication', 4, () => action('submit', mostlyLeader())],
        ['replication', 4, () => commitWith(d, leader())],
        ['persistence', 2, (id) => (d.chance(0.3) ? d.examine(id) : d.restart(id))],
        ['snapshots', 4, (id) => action('snapshot', d.chance(0.5) ? leader() : id)],
      ]
      const deck = moves.flatMap(([from, weight, move]) => (has(from) ? Array.from({ length: weight }, () => move) : []))
      if (has('replication')) d.install(anyServer())
      for (let done = 0; done < movesPerRun; done++) pick(random, deck)?.(anyServer())
      const survivor = anyServer()
      if (d.chance(0.3)) d.settle([survivor, ...d.majorityWith(survivor)].sort((one, other) => one - other))
    },
  }
}

function commitWith(d: ScenarioDirector, leader: number): void {
  if (!d.leads(leader)) d.elect(leader, d.allBut(leader))
  d.commit(leader, d.majorityWith(leader).slice(d.chance(0.2) ? 1 : 0))
}
