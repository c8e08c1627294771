/** The parameters of a URL, read as the engine reads them. Unknown ones are ignored, because dockerode repeats the body there. Pure. */
import { badRequest } from './errors.js'
import { DockerFilters } from './filters.js'

export class QueryParams {
  readonly #params: URLSearchParams

  constructor(search: string) {
    this.#params = new URLSearchParams(search)
  }

  /** Empty if the parameter is absent. */
  text(name: string): string {
    return this.#params.get(name) ?? ''
  }

  flag(name: string, fallback = false): boolean {
    if (!this.#params.has(name)) return fallback
    return !['', '0', 'no', 'false', 'none'].includes(this.text(name).trim().toLowerCase())
  }

  /** Seconds since 1970 with an optional fraction. Undefined if the parameter is absent, 0 or negative. @throws {DockerError} 400 */
  time(name: string): Date | undefined {
    const text = this.text(name)
    if (!/^(?:-?\d{1,12}(?:\.\d*)?)?$/.test(text))
      throw badRequest(`invalid value for "${name}": expected seconds since 1970, got ${JSON.stringify(text)}`)
    const [seconds, fraction = ''] = text.split('.')
    return Number(text) <= 0 ? undefined : new Date(Number(seconds) * 1000 + Number(fraction.padEnd(3, '0').slice(0, 3)))
  }

  /** The version that an update of an object must name. @throws {DockerError} 400 */
  version(kind: string): number {
    const text = this.text('version')
    if (/^\d{1,20}$/.test(text)) return Number(text)
    throw badRequest(`invalid ${kind} version '${text}': strconv.ParseUint: parsing ${JSON.stringify(text)}: invalid syntax`)
  }

  /** @throws {DockerError} 400 */
  filters<const Term extends string>(known: readonly Term[]): DockerFilters<Term> {
    return new DockerFilters(this.text('filters'), known)
  }
}
