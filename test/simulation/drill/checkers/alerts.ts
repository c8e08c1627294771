/**
 * Reads skein's list of problems (built-in alerts) for the drill, the fault-injection test, by running `skein status` on a real
 * host. Replaces the ids of nodes and services with their names.
 */
import type { Host } from '../site/host.js'
import type { Alert } from './anomalies.js'
import { alertOf, type ListedProblem } from './problems.js'

export class AlertReader {
  readonly #names = new Map<string, string>()

  async read(host: Host): Promise<readonly Alert[] | 'no response'> {
    const status = await query<{ problems: readonly ListedProblem[] }>(host, 'status')
    if (status === undefined) return 'no response'
    const { problems } = status
    const ids = {
      node: problems.flatMap(({ node }) => node ?? []),
      service: problems.flatMap(({ service, affects = [] }) => affects.concat(service ?? [])),
    }
    for (const resource of ['node', 'service'] as const) {
      if (ids[resource].every((id) => this.#names.has(id))) continue
      const list = await query<{ items: readonly { id: string; name: string }[] }>(host, resource, 'ls')
      for (const { id, name } of list?.items ?? []) this.#names.set(id, name)
    }
    return problems.map((each) => alertOf(each, this.#names))
  }
}

async function query<T>(host: Host, ...args: readonly string[]): Promise<T | undefined> {
  const { code, stdout } = await host.run(['skein', ...args, '--format', 'json', '--timeout', '20s'])
  return code === 0 ? (JSON.parse(stdout) as T) : undefined
}
