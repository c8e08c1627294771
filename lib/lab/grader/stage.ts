/**
 * Grades one stage of a student's Raft. It plays one scenario per seed until a run fails, looks for a clearer failure among the
 * next seeds, and shrinks that to a short list of steps (the story). A "mistake" is a broken rule, such as voting twice. "Damage"
 * is a resulting safety violation, such as two leaders in one term.
 */
import { randomStreamFor } from '../sim/sim-plan.js'
import type { GraderAction } from './actions.js'
import { type Scenario, ScenarioDirector } from './director.js'
import { graderLimits } from './limits.js'
import type { RaftBehavior } from './reactions.js'
import {
  failedWith,
  type GradedProperty,
  type GraderStage,
  gradedProperties,
  type RuleViolation,
  type StageRequest,
  type StageResult,
} from './report.js'
import { scenarioOf } from './scenarios/by-seed.js'
import { healthyStart } from './scenarios/election.js'
import { shrinkSchedule } from './shrink.js'
import { GraderSimulation, type SimulationOptions } from './simulation.js'
import { StoryWriter, shortenSteps } from './story.js'
import type { StudentRaft } from './student-raft.js'
import { performGraderAction } from './trials.js'
import { runEnded } from './violations.js'

/** After a failure, this many more seeds are searched for one whose story is clearer. */
const searchSeeds = 50
/** Budgets in units of `GraderSimulation.cost`. Roughly 200,000 units take a second. */
const searchCostMax = 100_000
const shrinkCostMax = 300_000
/** More entries than a common batch holds. */
const longBacklog = 300
/** This many seeds are played again, with restarted servers that share no variable with their earlier selves. */
const reloadedSeeds = 20
const storyStepsMax = 60
const traceStepsMax = 6_000
const safetyProperties: readonly GradedProperty[] = [
  'election-safety',
  'log-matching',
  'leader-completeness',
  'state-machine-safety',
]

interface Run {
  readonly sim: GraderSimulation
  readonly scenario: Scenario
  readonly actions: readonly GraderAction[]
}

/**
 * Runs the seeds of one stage up to a failure, and shrinks it. The globals must have been replaced.
 * @param onFailure Receives the failure before it is shrunk, in case the student's code hangs in a replay.
 */
export function runStage(subject: StudentRaft, request: StageRequest, onFailure?: (result: StageResult) => void): StageResult {
  const { stage, seeds, isTraced } = request
  let behavior = measureBehavior(subject, seeds.from)
  const play = (seed: number, story?: StoryWriter): Run => {
    const run = playSeed(subject, stage, seed, behavior, story)
    // A step with `entriesOf` delivers a request that the grader has shortened. That is unfair to a Raft whose leader caps
    // leaderCommit, so if such a run fails, find out whether this one does, and play the seed again.
    if (behavior.capsLeaderCommit !== undefined || clarity(run) === 0 || !run.sim.steps.some((step) => 'entriesOf' in step))
      return run
    // This takes as long as many seeds, so it waits until a result depends on it.
    behavior = { ...behavior, capsLeaderCommit: capsLeaderCommit(run.sim.options) }
    return play(seed, story)
  }
  const story = new StoryWriter('whole')
  // The first run completes `behavior`, so that the traced run does not restart and record its steps twice.
  if (isTraced) for (const each of [undefined, story]) play(seeds.from, each)
  const trace = isTraced ? { trace: shortenSteps(story.steps, traceStepsMax) } : {}
  const end = seeds.from + seeds.count
  let messages = 0
  for (let seed = seeds.from; seed < end; seed++) {
    let best = play(seed)
    messages += best.sim.messages.length
    if (clarity(best) > 0) {
      onFailure?.(failedWith(stage, violationOf(best.sim), seed))
      for (
        let next = seed + 1, cost = 0;
        next < Math.min(end, seed + searchSeeds) && clarity(best) < 3 && cost < searchCostMax;
        next++
      ) {
        const run = play(next)
        cost += run.sim.cost
        if (clarity(run) > clarity(best)) best = run
      }
      return { ...explain(stage, best), ...trace }
    }
    if (messages > graderLimits.messagesPerSeed * Math.max(50, seed - seeds.from)) {
      const message = `the servers send more than ${graderLimits.messagesPerSeed} messages in an average run. A few hundred are enough`
      return failedWith(stage, { property: 'flood', message }, seed)
    }
  }
  const { Reloaded } = subject
  for (let seed = seeds.from; Reloaded && hasCrashes(stage) && seed < Math.min(end, seeds.from + reloadedSeeds); seed++) {
    // These seeds have passed, so only the module-level variables of the restarted servers can make them fail.
    if (clarity(playSeed(subject, stage, seed, { ...behavior, Restarted: Reloaded }, undefined)) === 0) continue
    const message = 'a server that restarts relies on a module-level or static variable, which a real crash would erase'
    return { ...failedWith(stage, { property: 'outside-state', message }, seed), ...trace }
  }
  return { stage, passed: true, failure: null, ...trace }
}

function hasCrashes(stage: GraderStage): boolean {
  return stage === 'persistence' || stage === 'snapshots'
}

/** Measures the election timeout and detects pre-vote, from when an isolated server sends a request and what it sends. */
function measureBehavior(subject: StudentRaft, seed: number): RaftBehavior {
  const timeoutMs = 2_500
  const onCall: StudentRaft['onCall'] = (_, server, activity) => subject.onCall?.(seed, server, activity)
  const options = { seed: 0, size: 5, depth: 'terms', timeoutMs, endsAt: 'damage', hasCrashes: false } as const
  const sim = new GraderSimulation({ ...options, subject: { ...subject, onCall } })
  let longestMs = 0
  untilEnded(sim, () => {
    for (const [id, server] of [...sim.ids, ...sim.ids].entries()) {
      const [beforeMs, sent] = [sim.instance(server).nowMs, sim.messages.length]
      sim.take({ id, kind: 'wake', server })
      if (sim.messages.length > sent) longestMs = Math.max(longestMs, sim.instance(server).nowMs - beforeMs)
    }
  })
  const preVote = sim.messages.every(({ rpc }) => rpc.kind === 'other') ? sim.messages.at(-1) : undefined
  return { timeoutMs: Math.max(150, longestMs), ...(preVote && { preVoteMethod: preVote.method }) }
}

/** Whether a leader tells a follower that is far behind less than it has committed. */
function capsLeaderCommit(options: SimulationOptions): boolean {
  const sim = new GraderSimulation({ ...options, size: 3 })
  const d = new ScenarioDirector(sim, randomStreamFor(0, 0), 0)
  let isCapped = false
  untilEnded(sim, () => {
    d.install(1)
    d.submit(1, longBacklog)
    d.replicate(1, [2])
    d.announceCommit(1, [2])
    d.loseAll()
    const [from, committed] = [sim.messages.length, sim.commits.lastApplied(1)]
    for (let beat = 0; beat < 3; beat++) d.heartbeat(1, [3])
    isCapped = sim.messages.slice(from).some(({ rpc }) => rpc.kind === 'appendEntries' && rpc.leaderCommit < committed)
  })
  return isCapped
}

function playSeed(
  subject: StudentRaft,
  stage: GraderStage,
  seed: number,
  habits: RaftBehavior & Pick<SimulationOptions, 'Restarted'>,
  story: StoryWriter | undefined,
): Run {
  const { scenario, round } = scenarioOf(stage, seed)
  const sim = new GraderSimulation({
    subject,
    seed,
    size: scenario.size ?? (round % 2 === 0 ? 3 : 5),
    depth: stage === 'election' ? 'terms' : 'logs',
    ...habits,
    endsAt: 'damage',
    hasCrashes: hasCrashes(stage),
    ...(story && { story }),
  })
  const director = new ScenarioDirector(sim, randomStreamFor(seed, 0), round)
  untilEnded(sim, () => {
    scenario.play(director)
    director.settle()
  })
  return { sim, scenario, actions: director.actions }
}

function untilEnded(sim: GraderSimulation, run: () => void): void {
  try {
    sim.start()
    run()
  } catch (error) {
    if (error !== runEnded) throw error
  }
}

/**
 * Ranks how instructive a run's failure is, up to 3, or 0 if it passed. A broken rule points at the mistake, and a safety
 * violation also shows why the rule matters.
 */
function clarity({ sim, scenario }: Run): number {
  const { mistake, ending } = sim.violations
  if (ending !== undefined && (safetyProperties.includes(ending.property) || ending.property === 'election-timeout')) return 3
  if (mistake !== undefined) return 2
  return ending === undefined || (scenario !== healthyStart && isErrorOfReplication(sim)) ? 0 : 1
}

/** A Raft with a no-op replicates during the first stage. An error in that code under faults belongs to the second stage. */
function isErrorOfReplication({ options, violations, messages, last, checker }: GraderSimulation): boolean {
  if (options.depth !== 'terms' || violations.ending?.property !== 'error') return false
  const isReplicating = last.activity === 'appendEntries' || checker.leaderAmong([last.server]) !== undefined
  return isReplicating && last.activity !== 'requestVote' && messages.some(({ rpc }) => rpc.lastIndex > 0)
}

function violationOf({ violations: { mistake, ending } }: GraderSimulation): RuleViolation {
  return (
    mistake === undefined || (ending !== undefined && safetyProperties.includes(ending.property)) ? ending : mistake
  ) as RuleViolation
}

/** Shrinks a failed run to a shorter schedule that fails in the same way, and replays that to write the story. */
function explain(stage: GraderStage, { sim, scenario, actions }: Run): StageResult {
  const violation = violationOf(sim)
  const endsAt = violation === sim.violations.mistake ? 'mistake' : 'damage'
  const cause = endsAt === 'damage' ? sim.violations.mistake : undefined
  // These failures are shrunk as the scenario's actions, which include whole liveness tests. Others are shrunk step by step.
  const needsWholeActions =
    violation.property === 'liveness' || violation.property === 'election-timeout' || violation.property === 'flood'
  let cost = 0
  const replay = (schedule: readonly GraderAction[], more?: Partial<SimulationOptions>) => {
    const again = new GraderSimulation({ ...sim.options, endsAt, ...more })
    const used: GraderAction[] = []
    untilEnded(again, () => {
      for (const action of schedule) {
        used.push(action)
        if (!performGraderAction(again, action)) used.pop()
      }
    })
    cost += again.cost + schedule.length / 10
    const { ending, mistake } = again.violations
    return ending?.property === violation.property && mistake?.property === cause?.property
      ? { used, ending, mistake }
      : undefined
  }
  const schedule = shrinkSchedule(
    needsWholeActions ? actions : sim.steps,
    (candidate) => replay(candidate)?.used,
    () => cost < shrinkCostMax,
  )
  const story = new StoryWriter('short')
  const misspellings = new Set<string>()
  replay(schedule, { onMisspelling: (advice) => misspellings.add(advice) })
  const narrated = replay(schedule, { story, knownCause: [...misspellings][0] })
  const unrepeatable =
    'This run cannot be replayed. Does the file keep state outside the object, or use its own source of chance?'
  const failure = {
    ...(narrated?.ending ?? violation),
    claim: gradedProperties[violation.property],
    seed: sim.options.seed,
    scenario: scenario.name,
    mistake: narrated?.mistake ?? cause ?? null,
    story: narrated === undefined ? [{ step: null, text: unrepeatable }] : shortenSteps(story.steps, storyStepsMax),
  }
  return { stage, passed: false, failure }
}
