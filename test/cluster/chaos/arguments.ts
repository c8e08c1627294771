import { parseArgs } from 'node:util'
import { defaultFaults, type FaultName, faultNames } from './faults/index.js'

export const usage = `usage: npm run bench -- chaos --minutes N [--history FILE] [--seed S] [--managers 3|5] [--only FAULT]... [--format text|json]
  --minutes N     minutes of fault periods and quiet periods, above 0 and at most 1440
  --history FILE  where every operation is kept, a line of JSON each; default dist/chaos-SEED.jsonl
  --seed S        a whole number from 0; the default is drawn and printed
  --managers N    3 or 5; default 5
  --only FAULT    ${faultNames.join(', ')}; may be repeated; the default depends on --managers`

export interface ChaosArguments {
  readonly minutes: number
  readonly historyFile: string
  readonly seed: number
  readonly managers: 3 | 5
  readonly format: 'text' | 'json'
  readonly only: readonly FaultName[]
}

/** The command line of `npm run bench -- chaos`, or what is wrong with it. */
export function readChaosArguments(args: readonly string[]): ChaosArguments | { readonly error: string } {
  const text = { type: 'string' } as const
  const options = {
    minutes: text,
    history: text,
    seed: text,
    managers: text,
    format: text,
    only: { ...text, multiple: true },
  } as const
  try {
    const { values } = parseArgs({ args: [...args], options })
    const minutes = Number(values.minutes ?? Number.NaN)
    const seed = values.seed === undefined ? Math.floor(Math.random() * 1e6) : Number(values.seed)
    const { history: historyFile = `dist/chaos-${seed}.jsonl`, format = 'text' } = values
    if (!(minutes > 0 && minutes <= 1_440))
      return { error: `--minutes: expected a number above 0 and at most 1440, got ${values.minutes}` }
    if (historyFile === '') return { error: '--history: expected a file' }
    if (!Number.isSafeInteger(seed) || seed < 0) return { error: `--seed: expected a whole number from 0, got ${values.seed}` }
    if (format !== 'text' && format !== 'json') return { error: `--format: expected text or json, got ${format}` }
    const managers = Number(values.managers ?? 5)
    if (managers !== 3 && managers !== 5) return { error: `--managers: expected 3 or 5, got ${values.managers}` }
    const only = faultNames.filter((name) => (values.only ?? defaultFaults[managers]).includes(name))
    const unknown = values.only?.find((name) => !faultNames.some((known) => known === name))
    if (unknown !== undefined) return { error: `--only: expected one of ${faultNames.join(', ')}, got ${unknown}` }
    return { minutes, historyFile, seed, managers, format, only }
  } catch (error) {
    return { error: error instanceof Error ? error.message : String(error) }
  }
}
