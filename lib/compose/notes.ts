/** A message about one location in a stack file. */
export interface Note {
  /** Key path: `services.web.deploy.replicas`, `services.web.command[2]`. */
  readonly path: string
  /** Line in the file, from 1. */
  readonly line: number
  readonly why: string
  /** Left out for the stack's only or first file. */
  readonly file?: string
}

/** All notes on a stack. Reading continues after a problem, so that one run reports every problem. */
export interface Findings {
  /** Errors that make the file invalid. */
  readonly problems: Note[]
  /** Keys of the Compose specification this version does not carry out. */
  readonly notHonoured: Note[]
  /** Valid but possibly surprising input. */
  readonly warnings: Note[]
}

export function noFindings(): Findings {
  return { problems: [], notHonoured: [], warnings: [] }
}

export function pathTo(parent: string, key: string | number): string {
  if (typeof key === 'number') return `${parent}[${key}]`
  return parent === '' ? key : `${parent}.${key}`
}
