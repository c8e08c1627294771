/**
 * Plays one history on a whole peer, in virtual time. A history lists traits of the stack, and then steps, as in
 * `pre-deploy,deploy,deploy crash,rollback`. The same history always gives the same result.
 */
import { type Random, seededRandom } from '../../../../lib/base/random.js'
import { bootstrapCluster, clusterKeys } from '../../drill/simulated/founding.js'
import { withCollectableSignals } from '../../drill/simulated/signals.js'
import { UsageError } from '../replay.js'
import { Operator } from './operator.js'
import { traits, type Variant } from './shop.js'
import { ReleaseSimulation, type Violation } from './simulation.js'
import { type Step, steps } from './steps.js'

export interface Played {
  /** Ends with the step that has violated a property, if one has. */
  readonly history: readonly string[]
  readonly story: readonly string[]
  readonly violation: Violation | undefined
}

/** @throws {UsageError} if a step is not possible */
export function replay(history: readonly string[]): Promise<Played> {
  const rest = history.filter((name) => name in steps)
  return play(
    history.filter((name) => !rest.includes(name)),
    (possible) => {
      const name = rest.shift()
      if (name !== undefined && !possible.includes(name)) throw new UsageError(`'${name}' is not possible here`)
      return name
    },
  )
}

export function playRandom(seed: number, length: number): Promise<Played> {
  const random = seededRandom(seed)
  const words = Object.values(traits).map((choices) =>
    pick(random, choices, (word) => (word === 'level 10' || word === 'built' ? 0.2 : 1)),
  )
  let left = length
  return play(words, (possible) => (left-- > 0 ? pick(random, possible, (name) => (steps[name] as Step).weight) : undefined))
}

/** Only one history may be under way in a process. */
async function play(words: readonly string[], next: (possible: readonly string[]) => string | undefined): Promise<Played> {
  const variant = Object.fromEntries(
    Object.entries(traits).map(([trait, choices]) => [trait, choices.find((each) => words.includes(each)) ?? choices[0]]),
  ) as Variant
  const [sim, history] = [new ReleaseSimulation(), [...words]]
  const operator = new Operator(sim, variant)
  const { machine, time, story } = sim
  for (const keys of (await clusterKeys(2)).slice(0, 1)) bootstrapCluster({ hosts: [machine], time }, keys, seededRandom(1))
  const played = async (): Promise<undefined> => {
    if (!operator.isUpgraded) machine.release = 'previous'
    machine.startPeer()
    await sim.awaitPeer()
    await operator.setPassword(1)
    for (let name = next(possibleFor(operator)); name !== undefined; name = next(possibleFor(operator))) {
      const { replaced } = operator
      history.push(name)
      sim.record(`STEP ${name}`)
      await steps[name]?.take(operator)
      await operator.compare()
      if (operator.replaced === replaced && !keepsVersions.includes(name)) operator.replaced = undefined
      // Lets a violation end the history before its next step.
      await sim.sleep(1)
    }
  }
  process.on('unhandledRejection', sim.checker.escaped)
  const failed = (error: unknown): Promise<Violation> => {
    if (error instanceof UsageError) throw error
    sim.checker.escaped(error)
    return sim.violated.promise
  }
  try {
    const violation = await withCollectableSignals(() => time.run(Promise.race([sim.violated.promise, played().catch(failed)])))
    return { history, story, violation }
  } finally {
    process.off('unhandledRejection', sim.checker.escaped)
  }
}

/** After these steps, a service rollback still has only one sensible target. */
const keepsVersions = ['rotate password', 'rule by hand', 'cron tick', 'repair', 'upgrade', 'restart']

function possibleFor(operator: Operator): readonly string[] {
  return Object.entries(steps).flatMap(([name, step]) =>
    (operator.isUpgraded || step.isForLevel10) && (step.isPossible?.(operator) ?? true) ? name : [],
  )
}

function pick(random: Random, choices: readonly string[], weightOf: (choice: string) => number): string {
  let rest = random() * choices.reduce((sum, each) => sum + weightOf(each), 0)
  for (const choice of choices) {
    rest -= weightOf(choice)
    if (rest < 0) return choice
  }
  return choices.at(-1) as string
}
