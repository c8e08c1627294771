import { pick } from '../../../../lib/base/random.js'
import { between, defineFault, pause, planVictims } from '../fault.js'
import type { Cut } from '../network.js'

/** `alone` isolates one machine. `unheard` drops only its outgoing packets, and `deaf` only its incoming ones. */
const shapes = ['alone', 'unheard', 'deaf', 'two groups', 'ring'] as const
type Shape = (typeof shapes)[number]

interface Plan {
  readonly shape: Shape
  /** Machine numbers. The leader is moved to the front if `isLeader`. */
  readonly order: readonly number[]
  readonly isLeader: boolean
  readonly forMs: number
}

/** A chaos fault that silently drops all packets between some machines, often for longer than any link or election timeout. */
export const partition = defineFault<Plan>({
  needs: 'network',
  /** The longest pause between two occurrences. */
  restMs: 5_000,
  plan(random) {
    const { order, isLeader } = planVictims(random)
    const forMs = random() < 0.6 ? between(random, 500, 5_000) : between(random, 5_000, 15_000)
    return { shape: pick(random, shapes) ?? 'alone', order, isLeader, forMs }
  },
  async make({ shape, order: planned, isLeader, forMs }, { machines, leader, print }, signal) {
    const order = planned.filter((number) => number < machines.all.length)
    const { cut } = machines.network
    if (cut === undefined) return false
    const first = isLeader ? (await leader())?.number : undefined
    const ordered = first === undefined ? order : [first, ...order.filter((each) => each !== first)]
    print(`cut for ${forMs} ms, ${shape}: ${ordered.map((number) => machines.all[number]?.name).join(', ')}`)
    await cut(cutsOf(shape, ordered))
    await pause(forMs, signal)
    print('heal')
    await cut([])
    return true
  },
})

/** The [from, to] pairs that drop packets. Shapes that single out one machine use the first in the list. */
export function cutsOf(shape: Shape, [one = 0, ...others]: readonly number[]): readonly Cut[] {
  switch (shape) {
    case 'alone':
      return both([one], others)
    case 'unheard':
      return oneWay([one], others)
    case 'deaf':
      return oneWay(others, [one])
    case 'two groups':
      return both([one, ...others.slice(0, 1)], others.slice(1))
    case 'ring': {
      // Each machine reaches only its neighbours, so each sees a different majority.
      const around = [one, ...others]
      return around.flatMap((a, i) => around.flatMap((b, j) => (isFar(i, j, around.length) ? [[a, b] as const] : [])))
    }
  }
}

function isFar(i: number, j: number, around: number): boolean {
  const distance = Math.abs(i - j)
  return Math.min(distance, around - distance) > 1
}

function oneWay(from: readonly number[], to: readonly number[]): Cut[] {
  return from.flatMap((a) => to.map((b) => [a, b] as const))
}

function both(some: readonly number[], others: readonly number[]): Cut[] {
  return [...oneWay(some, others), ...oneWay(others, some)]
}
