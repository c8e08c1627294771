/**
 * Defines a case of the pairwise tests, and parses and formats its text form. `stop-first: unready + shrink; deploy @7` runs the
 * step `shrink` during `unready`, and then `deploy`, with seed 7. `stop-first` is the shape: the configuration of the service
 * under test.
 */
import { messageOf } from '../../../lib/base/errors.js'
import { hashText } from '../../../lib/base/hash.js'
import { type StepName, steps } from './operations/index.js'
import { type Shape, shapes } from './simulation/shapes.js'

export interface Case {
  readonly shape: Shape
  /** The service settles after each group. Within a group, each step runs during the step before it. */
  readonly groups: readonly (readonly StepName[])[]
  /** Decides the leader and all delays. Default: a hash of the case's text. */
  readonly seed?: number
}

export function formatCase({ shape, groups, seed }: Case): string {
  return `${shape}: ${groups.map((group) => group.join(' + ')).join('; ')}${seed === undefined ? '' : ` @${seed}`}`
}

export function seedOf(testCase: Case): number {
  return testCase.seed ?? hashText(formatCase(testCase)) >>> 0
}

export function appliesTo(shape: Shape, name: StepName): boolean {
  return (steps[name].shape ?? shape) === shape
}

/** Reads one case from each line. `#` begins a comment. */
export function parseCases(text: string): readonly Case[] {
  return text.split('\n').flatMap((rawLine, at) => {
    const line = rawLine.replace(/#.*/, '').trim()
    try {
      return line === '' ? [] : parseCase(line)
    } catch (error) {
      throw new Error(`line ${at + 1}, "${line}": ${messageOf(error)}`)
    }
  })
}

export function oneOf<Name extends string>(known: readonly Name[], word: string): Name {
  const found = known.find((each) => each === word)
  if (found === undefined) throw new Error(`expected one of ${known.join(', ')}; got "${word}"`)
  return found
}

function parseCase(line: string): Case {
  const [, head, body, seed] = /^(\S+):([^@]+)(?:@(\d+))?$/.exec(line) ?? []
  if (head === undefined || body === undefined) throw new Error(`expected a case such as "stop-first: deploy + shrink"`)
  const shape = oneOf(shapes, head)
  const known = (Object.keys(steps) as StepName[]).filter((name) => appliesTo(shape, name))
  const groups = body.split(';').map((group) => group.split('+').map((word) => oneOf(known, word.trim())))
  return { shape, groups, ...(seed !== undefined && { seed: Number(seed) }) }
}
