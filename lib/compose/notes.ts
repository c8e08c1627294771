import type { Route } from '../model/http-route.js'
import { Budget } from './budget.js'

/** A message about one location in a stack file. */
export interface Note {
  /** Key path: `services.web.deploy.replicas`, `services.web.command[2]`. */
  readonly path: string
  /** Line in the file, from 1. */
  readonly line: number
  readonly why: string
  /** Left out for the stack's only or first file. */
  readonly file?: string
  /** Set if the note is the reason why Traefik's labels give fewer routes. */
  readonly withheld?: {
    /** The host and path of each route that is not made. */
    readonly keys: readonly string[]
    /** What the service's `x-skein-routes` must list to serve everything. */
    readonly routes: readonly Route[]
  }
}

/** All notes on a stack. Reading continues after a problem, so that one run reports every problem. */
export interface Findings {
  /** Errors that make the file invalid. */
  readonly problems: Note[]
  /** Keys of the Compose specification this version does not carry out. */
  readonly notHonoured: Note[]
  /** Valid but possibly surprising input. */
  readonly warnings: Note[]
  readonly budget: Budget
}

export function noFindings(): Findings {
  return { problems: [], notHonoured: [], warnings: [], budget: new Budget() }
}

export function pathTo(parent: string, key: string | number): string {
  if (typeof key === 'number') return `${parent}[${key}]`
  return parent === '' ? key : `${parent}.${key}`
}

export type Place = Pick<Note, 'path' | 'line'>

/** Records an error that makes the file invalid. */
export function refuse({ path, line }: Place, why: string, findings: Findings): undefined {
  findings.problems.push({ path, line, why })
}

/** Records that a valid setting has no effect. */
export function report({ path, line }: Place, reason: string, findings: Findings): undefined {
  findings.notHonoured.push({ path, line, why: `not honoured by this version: ${reason}` })
}

/** Like `report`, for a setting that costs the service some routes. */
export function withhold(
  { path, line }: Place,
  reason: string,
  withheld: NonNullable<Note['withheld']>,
  findings: Findings,
): void {
  findings.notHonoured.push({ path, line, why: `not honoured by this version: ${reason}`, withheld })
}

export function warn({ path, line }: Place, why: string, findings: Findings): undefined {
  findings.warnings.push({ path, line, why })
}
