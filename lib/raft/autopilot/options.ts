import { dayMs } from '../../base/clock.js'
import { unexpectedOption } from '../../base/errors.js'
import type { RequiredDefined } from '../../base/required-defined.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'

/** How many voters the leader maintains, and when it counts a member as stable or dead. */
export interface AutopilotOptions {
  /** Voters to keep, from 1 to 15. An even number survives no more failures than the odd one below it. */
  readonly voters: number
  /** Milliseconds that a learner must stay responsive and caught up before promotion, up to an hour. Default 10,000. */
  readonly stableMs?: number | undefined
  /** Milliseconds of silence after which a voter counts as dead, from two election timeouts to a week. Default 60,000. */
  readonly deadMs?: number | undefined
  /** Entries by which a learner may trail the commit index and still count as caught up, up to a million. Default 1,000. */
  readonly lagEntriesMax?: number | undefined
}

export interface ResolvedAutopilotOptions extends RequiredDefined<AutopilotOptions> {
  /** A member is healthy if it sent a message within this many milliseconds. Equals one election timeout. */
  readonly healthyMs: number
}

const weekMs = 7 * dayMs

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION naming the option */
export function resolveAutopilotOptions(options: AutopilotOptions, electionMs: number): ResolvedAutopilotOptions {
  if (typeof options !== 'object' || options === null)
    throw unexpectedOption('autopilot', options, 'an object with at least voters')
  warnOfUnknownOptions('autopilot', options, ['voters', 'stableMs', 'deadMs', 'lagEntriesMax'])
  const { voters, stableMs = 10_000, deadMs = Math.max(60_000, 2 * electionMs), lagEntriesMax = 1_000 } = options
  checkInteger('voters', voters, 1, 15)
  checkInteger('stableMs', stableMs, 0, 3_600_000)
  checkInteger('deadMs', deadMs, 2 * electionMs, weekMs)
  checkInteger('lagEntriesMax', lagEntriesMax, 0, 1_000_000)
  return Object.freeze({ voters, stableMs, deadMs, lagEntriesMax, healthyMs: electionMs })
}

function checkInteger(name: keyof AutopilotOptions, got: unknown, from: number, to: number): void {
  if (typeof got === 'number' && Number.isSafeInteger(got) && got >= from && got <= to) return
  throw unexpectedOption(`autopilot.${name}`, got, `a whole number from ${from} to ${to}`)
}
