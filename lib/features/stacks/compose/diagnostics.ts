import type { Note, Place } from '../../../model/stacks/note.js'
import type { Blank } from './source/blanks.js'
import { ParseBudget } from './source/budget.js'

/**
 * The errors and warnings collected while a stack's Compose files are parsed. Parsing continues after an error, so that all of
 * them are reported at once.
 */
export interface Diagnostics {
  /** Errors that make the file invalid. */
  readonly problems: Note[]
  /** Keys of the Compose specification this version does not carry out. */
  readonly notHonoured: Note[]
  /** Valid but possibly surprising input. */
  readonly warnings: Note[]
  /** The places of the variables that were not set. */
  readonly blanks: Blank[]
  /** Limits the expanded size of the files, and with it the time and memory that parsing takes. */
  readonly budget: ParseBudget
}

export function emptyDiagnostics(): Diagnostics {
  return { problems: [], notHonoured: [], warnings: [], blanks: [], budget: new ParseBudget() }
}

/** Records an error that makes the file invalid. */
export function recordError({ path, line }: Place, why: string, diagnostics: Diagnostics): undefined {
  diagnostics.problems.push({ path, line, why })
}

/** Records that a valid setting has no effect. */
export function reportNoEffect({ path, line }: Place, reason: string, diagnostics: Diagnostics): undefined {
  diagnostics.notHonoured.push({ path, line, why: `not honoured by this version: ${reason}` })
}

/** Like `reportNoEffect`, for a setting that costs the service some routes. */
export function reportWithheldRoutes(
  { path, line }: Place,
  reason: string,
  withheld: NonNullable<Note['withheld']>,
  diagnostics: Diagnostics,
): void {
  diagnostics.notHonoured.push({ path, line, why: `not honoured by this version: ${reason}`, withheld })
}

export function warnAt({ path, line }: Place, why: string, diagnostics: Diagnostics): undefined {
  diagnostics.warnings.push({ path, line, why })
}
