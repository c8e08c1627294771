/** Generates a "year" from a seed: the sequence of changes and faults for one run of the drill, the chaos test of examples/shop. */
import { createHash } from 'node:crypto'
import { type Change, type Fault, type Step, usualTargets as targets } from './steps.js'

/** An endless list that depends on the seed alone. A third of the years begin with the upgrade. */
export function* drawYear(seed: number): Generator<Step, never> {
  const dice = new Dice(seed)
  if (dice.below(3) === 0) yield { action: { kind: 'upgrade' } }
  // Overlapping faults have their own deck, so that two faults of the same kind can overlap.
  const [change, fault, second] = [dice.deck(changes), dice.deck(faults), dice.deck(faults)]
  for (;;) {
    const share = dice.below(100)
    if (share < 4) yield { action: { kind: 'restore' } }
    else if (share < 10) yield moveWithFault(dice)
    else if (share < 13) yield { action: { kind: 'upgrade-build' } }
    else if (share < 40) yield { action: change() }
    else if (share < 58) yield { action: fault() }
    else yield { action: share < 86 ? change() : fault(), meanwhile: { afterSeconds: dice.below(9), action: second() } }
  }
}

/** A move that loses its source, its target or the leader. */
function moveWithFault(dice: Dice): Step {
  const service = dice.pick(['db', 'db', 'cache'])
  const [host, seconds] = [dice.pick([service, 'receiver', 'leader']), outageSeconds(dice)]
  const kind = dice.pick(['power-cut', 'power-cut', 'cut-cable', 'reinstall'])
  const action: Fault = kind === 'reinstall' ? { kind, host } : { kind, host, seconds }
  return { action: { kind: 'move', service }, meanwhile: { afterSeconds: dice.below(9), action } }
}

/** Generates one kind of action, with random arguments. */
type Card<T> = (dice: Dice) => T

const changes: readonly Card<Change>[] = [
  () => ({ kind: 'deploy', version: 'good' }),
  () => ({ kind: 'deploy', version: 'crashing' }),
  () => ({ kind: 'deploy', version: 'never-healthy' }),
  () => ({ kind: 'deploy', version: 'slow' }),
  () => ({ kind: 'deploy', version: 'faulty' }),
  () => ({ kind: 'change-secret' }),
  (dice) => ({ kind: dice.isOdd ? 'docker-update' : 'change-label' }),
  () => ({ kind: 'update-db' }),
  (dice) => ({ kind: 'rename', service: dice.pick(['app', 'web']), version: dice.pick(['good', 'crashing']) }),
  () => ({ kind: 'rollback' }),
  (dice) => ({ kind: dice.isOdd ? 'change-files' : 'stack-rollback' }),
  (dice) => ({ kind: 'pause', seconds: 1 + dice.below(10) }),
  (dice) => {
    const roll = dice.below(12)
    if (roll % 6 < 3) return { kind: 'scale', replicas: 2 + (roll % 6) }
    return roll < 6 ? { kind: 'autoscale' } : { kind: 'rebalance', host: targets[roll % 3] ?? 'h1' }
  },
  (dice) => ({ kind: 'drain', host: dice.pick(targets), seconds: outageSeconds(dice) }),
  (dice) => ({ kind: 'move', service: dice.pick(['db', 'cache']) }),
  (dice) => ({ kind: dice.isOdd ? 'restore-off-site' : 'restore-copy' }),
  () => ({ kind: 'run-job' }),
  (dice) => ({ kind: dice.isOdd ? 'tenant' : 'routed' }),
  () => ({ kind: 'backup' }),
]

const faults: readonly Card<Fault>[] = [
  (dice) => ({ kind: 'restart-peer', host: dice.pick(targets), tasks: dice.isOdd ? 'keep-tasks' : 'crash' }),
  (dice) => ({ kind: 'restart-peer', host: dice.pick(targets), tasks: 'stop-tasks' }),
  (dice) => ({ kind: 'restart-engine', host: dice.pick(targets) }),
  (dice) => ({ kind: 'reboot', host: dice.pick(targets) }),
  (dice) => ({ kind: 'power-cut', host: dice.pick(targets), seconds: outageSeconds(dice) }),
  (dice) => ({ kind: 'cut-cable', host: dice.pick(targets), seconds: outageSeconds(dice) }),
  (dice) => ({ kind: 'fill-disk', host: dice.pick(targets), seconds: outageSeconds(dice) }),
  (dice) => ({ kind: 'reinstall', host: dice.pick(targets) }),
  (dice) => ({ kind: 'registry-away', seconds: outageSeconds(dice) }),
]

/** Some outages end before a node counts as down, and some outlast the 45 s that a host's loss may cost. */
function outageSeconds(dice: Dice): number {
  return dice.pick([2, 5, 10, 15, 20, 30, 50])
}

/** A seeded random generator. The real drill imports nothing from `lib/`, so it has its own. */
class Dice {
  readonly #seed: number
  #throws = 0

  constructor(seed: number) {
    this.#seed = seed
  }

  /** Whether the seed is odd. It chooses between two variants of a step without drawing a number. */
  get isOdd(): boolean {
    return this.#seed % 2 === 1
  }

  below(limit: number): number {
    return (
      createHash('sha256')
        .update(`${this.#seed} ${this.#throws++}`)
        .digest()
        .readUInt32BE() % limit
    )
  }

  pick<const T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T
  }

  /** Draws without replacement, and refills the deck when it is empty, so that even a short run covers many kinds of step. */
  deck<T>(cards: readonly Card<T>[]): () => T {
    const left: Card<T>[] = []
    return () => {
      if (left.length === 0) left.push(...cards)
      const [card] = left.splice(this.below(left.length), 1)
      return (card as Card<T>)(this)
    }
  }
}
