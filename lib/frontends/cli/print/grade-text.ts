/**
 * Formats the results of `skein lab check`, which grades a student's Raft implementation in stages by seeded simulation. A
 * failure's `story` lists the steps that led to it, and its `claim` is the property that was violated.
 */
import { commandText } from '../../../base/text/command-text.js'
import type { SeedRange, StageResult, StoryStep } from '../../../lab/grader/report.js'
import type { OutputLines } from './output.js'

interface Context {
  readonly file: string
  readonly seeds: SeedRange
  /** Later stages usually fail because of the same mistake, so the steps are printed only for the first failure. */
  readonly isFirstFailure: boolean
}

const indent = ' '.repeat(8)

export function stageLines({ stage, failure, trace }: StageResult, { file, seeds, isFirstFailure }: Context): OutputLines {
  const name = stage.padEnd(12)
  if (failure === null) {
    const text = `${name} passed ${seeds.count === 1 ? `seed ${seeds.from}` : `${seeds.count} seeds`}`
    return [...(trace ?? []).flatMap(stepLines), { sign: '✔', tone: 'good', text }]
  }
  const { seed, scenario, claim, message, story } = failure
  const where = `${name} failed${seed === null ? '' : ` at seed ${seed}`}`
  if (!isFirstFailure) return { sign: '✖', tone: 'bad', text: `${where}: ${message}` }
  // `trace` lists every step of the run, and is present only with `--trace`.
  const steps = (trace ?? story).flatMap(stepLines)
  return [
    { sign: '✖', tone: 'bad', text: scenario === null ? where : `${where}: ${scenario}` },
    ...(steps.length === 0 ? [] : ['', ...steps]),
    '',
    `  Broken: ${claim}.`,
    `  Reason: ${message}${/[.?]$/.test(message) ? '' : '.'}`,
    ...(seed === null ? [] : [`  Replay: skein lab check ${commandText([file])} --stage ${stage} --seed ${seed}`]),
    '',
  ]
}

function stepLines({ step, text, state, printed = [], mistake }: StoryStep): string[] {
  return [
    step === null ? `      ${text}` : `${String(step).padStart(4)}. ${text}`,
    ...printed.map((line) => `${indent}| ${line}`),
    ...(state === undefined ? [] : [indent + state]),
    ...(mistake === undefined ? [] : [`${indent}Mistake: ${mistake}.`]),
  ]
}
