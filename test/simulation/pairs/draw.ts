/**
 * Generates the cases of the pairwise tests: every ordered pair of operations, both overlapping and in sequence, for each shape
 * (configuration of the service under test). Also generates random triples of operations with an injected fault.
 */
import { mixBits } from '../../../lib/base/hash.js'
import { pick, seededRandom } from '../../../lib/base/random.js'
import { appliesTo, type Case, seedOf } from './case.js'
import { faultNames, operationNames, type StepName } from './operations/index.js'
import { type Shape, shapes } from './simulation/shapes.js'

/** Steps within a group overlap, and groups run one after another. */
export function allPairs(): readonly Case[] {
  return shapes.flatMap((shape) => {
    const names = operationNames.filter((name) => appliesTo(shape, name))
    return names.flatMap((first) =>
      names.flatMap((second) => [
        { shape, groups: [[first, second]] },
        { shape, groups: [[first], [second]] },
      ]),
    )
  })
}

/** Shuffles the cases deterministically. Adding an operation does not change the relative order of the other cases. */
export function stableShuffle(cases: readonly Case[]): readonly Case[] {
  return cases
    .map((each) => ({ each, rank: mixBits(seedOf(each)) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ each }) => each)
}

/** Three operations, with a fault after the first or the second. Two of three steps begin during the step before. */
export function* drawTriples(seed: number): Generator<Case, never> {
  const random = seededRandom(seed)
  for (;;) {
    const shape = pick(random, shapes) as Shape
    const known = operationNames.filter((name) => appliesTo(shape, name))
    const lists = random() < 0.5 ? [known, faultNames, known, known] : [known, known, faultNames, known]
    const groups: StepName[][] = []
    for (const list of lists) {
      if (groups.length === 0 || random() < 1 / 3) groups.push([])
      groups.at(-1)?.push(pick(random, list) as StepName)
    }
    yield { shape, groups, seed: Math.floor(random() * 1e6) }
  }
}
