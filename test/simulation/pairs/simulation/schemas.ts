/**
 * Simulates irreversible database migrations for the pairwise tests. A job's image tag, such as `schema-2`, names the schema that
 * it migrates to. A tag that ends in `-report` is a short job that only records that it ran.
 */
import type { Behaviour, Program } from '../../drill/simulated/programs.js'

/** Longer than a rollout's deadline and a drain's timeout, and shorter than the time that a shutdown may take. */
const longMs = 65_000

export class Schemas {
  /** The schemas that each job has reached, in order. */
  readonly applied = new Map<string, readonly number[]>()
  /** The image tags of the migrations that have succeeded. */
  readonly completed = new Set<string>()

  /** The runs of the cron jobs that use a schema, each with its version. */
  readonly reports: string[] = []

  /**
   * How a migration or report container behaves, or undefined for any other program. A migration fails if it is `broken`, or if
   * the database already has a newer schema.
   */
  behaviourOf({ name, version }: Program): Behaviour | undefined {
    if (version.endsWith('-report'))
      return { afterMs: 200, outcome: 'completes', work: () => this.reports.push(`${name} ${version}`) > 0 }
    if (!version.startsWith('schema-')) return undefined
    const schema = Number.parseInt(version.slice('schema-'.length), 10)
    // The job's effect. Returns whether it succeeded.
    const work = (): boolean => {
      const applied = this.applied.get(name) ?? []
      if (version.endsWith('broken') || applied.some((each) => each > schema)) return false
      this.applied.set(name, [...applied, schema])
      this.completed.add(version)
      return true
    }
    return { afterMs: version.endsWith('long') ? longMs : 2_000, outcome: 'completes', work }
  }
}
