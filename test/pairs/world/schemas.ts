/** Irreversible migrations. A job's image tag, such as `schema-2`, names the schema that it migrates to. */
import type { Behaviour, Program } from '../../drill/simulated/programs.js'

export class Schemas {
  /** The schemas that each job has reached, in order. */
  readonly applied = new Map<string, readonly number[]>()

  /** Undefined for any other program. A migration fails if the database is newer than its files. */
  behaviourOf({ name, version }: Program): Behaviour | undefined {
    if (!version.startsWith('schema-')) return undefined
    const schema = Number(version.slice('schema-'.length))
    const work = (): boolean => {
      const applied = this.applied.get(name) ?? []
      if (applied.some((each) => each > schema)) return false
      this.applied.set(name, [...applied, schema])
      return true
    }
    return { afterMs: 2_000, outcome: 'completes', work }
  }
}
