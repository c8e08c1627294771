/**
 * Raises a built-in alert ("problem") when several tasks can write to one database directory. If the specs do not show whether a
 * shared volume holds a database, the leader periodically searches it for a database's files.
 */

import { hourMs } from '../../../base/clock.js'
import { listSome } from '../../../base/text/list-some.js'
import { type ControllerRound, controllerLoop, type NextRound } from '../../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import type { FoundProblem, ProblemContext } from '../../../control/manager/problem-context.js'
import { type ProblemOutcome, recovered, unknownBecause } from '../../../control/manager/problem-outcome.js'
import { describeData } from '../../../model/data/volume.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { hasDatabaseFiles } from '../database-files.js'
import { sharedData } from './shared-data.js'

/** A search starts a container, so the pause doubles for data without a database, such as shared uploads. */
const pauseMs = { least: 5_000, most: 6 * hourMs }

interface Search {
  readonly isFound: boolean
  readonly firstAtMs: number
  readonly nextAtMs: number
}

export class DatabaseWriters {
  readonly #deps: FeatureDeps
  /** By the key of the data. Only the leader searches. */
  readonly #searches = new Map<string, Search>()

  constructor(deps: FeatureDeps) {
    this.#deps = deps
  }

  controller() {
    return controllerLoop(this.#deps, {
      name: 'database writers',
      wakeOn: ['task'],
      gatherMs: pauseMs.least,
      round: (round) => this.#search(round),
    })
  }

  *find({ view }: ProblemContext): Generator<FoundProblem> {
    for (const { key, node, name, writers, isDatabase } of sharedData(view)) {
      const [service, other] = new Set(writers.values())
      if (service === undefined || !(isDatabase || this.#searches.get(key)?.isFound)) continue
      yield {
        id: `writers/${key}`,
        kind: 'volume',
        severity: 'warning',
        title: `The database in the ${describeData(name)} on ${view.node(node)?.name ?? node} has ${writers.size} writers`,
        detail: `${listSome([...writers.keys()].sort())} can write to it, and two servers on one directory can corrupt it`,
        remedy: other
          ? 'give each server its own volume, and mount it read-only (:ro) in the other services'
          : `run one replica of ${service.spec.name}, or give each its own volume with {{.Task.Slot}} in the name`,
        scope: namespaceOf(service),
        service: service.id,
        relapseMs: pauseMs.least,
      }
    }
  }

  end({ view }: ProblemContext, key: string): ProblemOutcome {
    const isShared = sharedData(view).some((data) => data.key === key)
    return isShared ? unknownBecause('it still has several writers, but its node has not reported a database') : recovered
  }

  async #search({ view, signal }: ControllerRound): Promise<NextRound> {
    const { clock } = this.#deps
    const open = new Map(sharedData(view).flatMap((data) => (data.isDatabase ? [] : [[data.key, data]])))
    for (const key of this.#searches.keys()) if (!open.has(key)) this.#searches.delete(key)
    for (const [key, { node, source, isMounted }] of open) {
      const { firstAtMs = clock.now(), nextAtMs = 0 } = this.#searches.get(key) ?? {}
      if (signal.aborted || clock.now() < nextAtMs) continue
      const isFound = isMounted && (await hasDatabaseFiles(this.#deps, node, source))
      const waitMs = isFound ? pauseMs.most : Math.min(pauseMs.most, pauseMs.least + clock.now() - firstAtMs)
      this.#searches.set(key, { isFound, firstAtMs, nextAtMs: clock.now() + waitMs })
    }
    const times = Array.from(this.#searches.values(), ({ nextAtMs }) => nextAtMs)
    return times.length === 0 ? undefined : { againMs: Math.max(0, Math.min(...times) - clock.now()) }
  }
}
