/**
 * Parses the command line of `npm run pairs`, which runs pairs of operations against a simulated cluster, into the cases to run.
 * A shape is the configuration of the service under test, a triple is three random operations with an injected fault, and a story
 * is a case's event log.
 */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Case, oneOf, parseCases } from './case.js'
import { allPairs, drawTriples, stableShuffle } from './draw.js'
import { faultNames, operationNames } from './operations/index.js'
import { shapes } from './simulation/shapes.js'

export const usage = `npm run pairs -- [flags]     plays all pairs, or those that the flags choose
  --operation A,B   either operation is one of these
  --first A,B       the first operation is one of these; likewise --second
  --shape A,B       ${shapes.join(', ')}
  --timing WHEN     during or after
  --sample N        a fixed sample of N
  --shard I/N       the Ith of N equal parts
In place of the pairs:
  --case TEXT       such as 'stop-first: unready + shrink'; may be repeated
  --replay FILE     one case on each line
  --seed N          triples with a fault, for --minutes M (default 1), or the first --sample N
Output:
  --story           prints what happens; the default for a single case
  --list            prints the cases, and plays none
Operations: ${operationNames.join(', ')}
Faults: ${faultNames.join(', ')}`

export interface PairsArguments {
  readonly cases: Iterable<Case>
  /** The time limit. Set only when `cases` is an endless sequence of random triples. */
  readonly minutes?: number
  readonly output: 'report' | 'story' | 'list'
}

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const
const choices = { operation: text, first: text, second: text, shape: text, timing: text, sample: text, shard: text }
const options = {
  ...choices,
  case: { ...text, multiple: true },
  replay: text,
  seed: text,
  minutes: text,
  story: flag,
  list: flag,
} as const

/** @throws an error whose message is for the user */
export function readArguments(args: readonly string[], cwd: string): PairsArguments {
  const { values, tokens } = parseArgs({ args: [...args], options, tokens: true })
  const input = tokens.flatMap((token) => (token.kind === 'option' && token.name !== 'case' ? token.name : []))
  const repeated = input.find((name, at) => input.indexOf(name) < at)
  if (repeated !== undefined) throw new Error(`--${repeated} is given twice`)
  const { seed, minutes, story, ...rest } = values
  if (seed !== undefined && !/^\d+$/.test(seed)) throw new Error(`--seed: expected a whole number, got "${seed}"`)
  const triples = seed === undefined ? undefined : drawTriples(Number(seed))
  if (triples !== undefined) {
    const allowed = rest.sample === undefined ? [] : ['sample', 'shard', 'list']
    const other = Object.keys(rest).find((name) => !allowed.includes(name))
    if (other !== undefined) throw new Error(`--seed draws its own cases; leave out --${other}`)
    if (rest.sample === undefined)
      return { cases: triples, minutes: positive('minutes', minutes ?? '1'), output: story ? 'story' : 'report' }
  }
  if (minutes !== undefined) throw new Error('--minutes needs --seed, and no --sample')
  const texts = [...(rest.case ?? []), ...(rest.replay === undefined ? [] : [readReplay(resolve(cwd, rest.replay))])]
  const drawn = triples && Array.from({ length: positive('sample', rest.sample ?? '') }, () => triples.next().value)
  const cases = filterCases(drawn ?? (texts.length > 0 ? texts.flatMap(parseCases) : stableShuffle(allPairs())), rest)
  if (cases.length === 0) throw new Error('no case matches these flags')
  if (rest.list) return { cases, output: 'list' }
  return { cases, output: story || cases.length === 1 ? 'story' : 'report' }
}

function readReplay(file: string): string {
  const bytes = readFileSync(file)
  // PowerShell redirects output as UTF-16.
  const text = bytes.toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8')
  if (parseCases(text).length === 0) throw new Error(`${file} has no cases`)
  return text
}

function filterCases(
  cases: readonly Case[],
  flags: { readonly [Name in keyof typeof choices]?: string | undefined },
): readonly Case[] {
  const allows = (list: string | undefined, known: readonly string[], found: readonly string[]): boolean =>
    list
      ?.split(',')
      .map((word) => oneOf(known, word))
      .some((word) => found.includes(word)) ?? true
  const [part = 0, parts = 0] =
    /^(\d+)\/(\d+)$/
      .exec(flags.shard ?? '1/1')
      ?.slice(1)
      .map(Number) ?? []
  if (part < 1 || part > parts) throw new Error(`--shard: expected a part such as 2/4, got "${flags.shard}"`)
  // The operations in one of a case's `groups` overlap, and the groups run one after another.
  return cases
    .filter(
      ({ shape, groups }) =>
        allows(flags.shape, shapes, [shape]) &&
        allows(flags.timing, ['during', 'after'], [groups.length === 1 ? 'during' : 'after']) &&
        allows(flags.operation, operationNames, groups.flat()) &&
        allows(flags.first, operationNames, groups.flat().slice(0, 1)) &&
        allows(flags.second, operationNames, groups.flat().slice(1, 2)),
    )
    .slice(0, flags.sample === undefined ? undefined : positive('sample', flags.sample))
    .filter((_, at) => at % parts === part - 1)
}

function positive(name: string, input: string): number {
  if (!(Number(input) > 0)) throw new Error(`--${name}: expected a number above 0, got "${input}"`)
  return Number(input)
}
