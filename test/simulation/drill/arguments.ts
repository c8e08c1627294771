/**
 * Parses the command line of the drill, the fault-injection test that runs an example shop on three real or simulated hosts. A
 * step is one operation or fault, and the "story" is the transcript of a run.
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { parseSteps, type Step } from './steps.js'

export const usage = `usage: npm run drill -- [--seed N] [--minutes M | --steps LIST] [options]
  --seed N        a whole number from 0; the default is drawn and printed
  --minutes M     no step begins after this time; default 10
  --steps LIST    play these steps, separated by ";", or those of this file
  --out DIR       where the story and the logs go; default: a temporary directory, and only after a failure
  --release FILE  test this packed release in place of the build
  --as-root       run the peers as root, not with the rights of the containers' unit
  --pushed        take the app's images from the registry; by default the cluster builds and stores them
  --engine DIR    the engine of h3, from scripts/unpack-engine.sh; default: unpacked below node_modules/.cache
  --simulated     play in the simulated cluster, which needs only Node
  --seeds COUNT   with --simulated: play this many seeds, from --seed on; default 1`

export interface DrillArguments {
  readonly seed: number
  readonly seeds: number
  readonly minutes: number
  readonly steps: readonly Step[] | undefined
  readonly out: string | undefined
  readonly release: string | undefined
  readonly engine: string | undefined
  readonly asRoot: boolean
  readonly isPushed: boolean
  readonly isSimulated: boolean
}

const text = { type: 'string' } as const
const flag = { type: 'boolean', default: false } as const
const options = { seed: text, seeds: text, minutes: text, steps: text, out: text, release: text, engine: text }

/** Throws an error that says what is wrong. Paths are relative to `cwd`. */
export function readArguments(args: readonly string[], cwd: string, drawnSeed: number): DrillArguments {
  const { values } = parseArgs({ args: [...args], options: { ...options, 'as-root': flag, pushed: flag, simulated: flag } })
  const { simulated: isSimulated, 'as-root': asRoot } = values
  const disallowed = isSimulated ? (['minutes', 'out', 'release', 'engine', 'as-root', 'pushed'] as const) : (['seeds'] as const)
  const misplaced = disallowed.find((name) => values[name])
  if (misplaced !== undefined) throw new Error(`--${misplaced} ${isSimulated ? 'cannot be used with' : 'needs'} --simulated`)
  if (values.steps !== undefined && values.minutes !== undefined) throw new Error('give --minutes or --steps, not both')
  const number = (name: 'seed' | 'seeds' | 'minutes', fallback: number, form: RegExp, expected: string): number => {
    const input = values[name]
    if (input !== undefined && !form.test(input)) throw new Error(`--${name}: expected ${expected}, got "${input}"`)
    return input === undefined ? fallback : Number(input)
  }
  const path = (input: string | undefined): string | undefined => input && resolve(cwd, input)
  for (const name of ['release', 'engine'] as const)
    if (!existsSync(path(values[name]) ?? '.')) throw new Error(`--${name}: ${values[name]} does not exist`)
  if (values.engine !== undefined && !existsSync(resolve(cwd, values.engine, 'dockerd')))
    throw new Error(`--engine: ${values.engine} holds no dockerd; see scripts/unpack-engine.sh`)
  const stepsFile = path(values.steps) || undefined
  // No step has a dot or a slash.
  const isFile = stepsFile !== undefined && (existsSync(stepsFile) || /^[^\s;]*[./]\S*$/.test(values.steps ?? ''))
  if (isFile && !statSync(stepsFile, { throwIfNoEntry: false })?.isFile())
    throw new Error(`--steps: ${values.steps} is not a file`)
  const stepsText = isFile ? readFileSync(stepsFile, 'utf8') : values.steps
  return {
    seed: number('seed', drawnSeed, /^\d{1,15}$/, 'a whole number from 0'),
    seeds: number('seeds', 1, /^[1-9]\d{0,8}$/, 'a whole number from 1'),
    minutes: number('minutes', 10, /^(?=.*[1-9])\d{1,3}(\.\d+)?$/, 'a number above 0 and below 1000'),
    steps: stepsText === undefined ? undefined : parseSteps(stepsText),
    out: path(values.out),
    release: path(values.release),
    engine: path(values.engine),
    asRoot,
    isPushed: values.pushed,
    isSimulated,
  }
}
