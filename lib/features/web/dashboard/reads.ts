/**
 * The handlers of the dashboard's `GET /api/NAME/REF` endpoints, which serve details that are not in the streamed tables.
 * Responses never include the values of environment variables or secrets.
 */

import { unescape as unescaped } from 'node:querystring'
import { isSkeinError } from '../../../base/errors.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { scopeOf } from './actions.js'
import { releaseRow, routeUrls, runRow, specRows, versionRow, volumeRow } from './detail-rows.js'
import { planDrain, planServiceRollback, planStackRollback } from './plans.js'
import type { JobState, ReadResponses } from './protocol.js'
import { jobDetails, jobRow, scheduleRow } from './queue-rows.js'
import { usageRow } from './rows.js'

interface Request {
  readonly cluster: Cluster
  /** The id of a service, a node or a queue, or the qualified name of a stack. */
  readonly ref: string
  readonly query: URLSearchParams
  readonly signal: AbortSignal
  readonly httpPorts: HttpPorts | undefined
}

const jobsPerPage = 20

const readers: { readonly [Name in keyof ReadResponses]: (request: Request) => Promise<ReadResponses[Name]> } = {
  async service(request) {
    const { cluster, ref, signal } = request
    const service = await cluster.services.get(ref, { signal })
    const versions = cluster.services.versions(service.id, { signal, changes: true })
    const [urls, retained] = await Promise.all([urlsOf(request, service), versions])
    return { urls, versions: retained.map(versionRow), runs: service.job?.runs?.map(runRow) ?? [], spec: specRows(service.spec) }
  },
  async stack(request) {
    const { signal } = request
    const { stacks, services, name } = scopeOf(request.cluster, request.ref)
    const { items } = await services.list({ labels: { [stackLabel]: name } }, { signal })
    const urls: string[] = []
    for (const service of items) urls.push(...(await urlsOf(request, service)))
    const history = await stacks.history(name, { signal }).catch((error: unknown) => {
      if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    })
    return { urls, releases: history?.items.map(releaseRow) ?? [] }
  },
  async jobs({ cluster, ref, query, signal }) {
    const { queues, name } = scopeOf(cluster, ref)
    // The call validates both.
    const [state, after] = [query.get('state') as JobState, query.get('after') ?? undefined]
    const { items, next } = await queues.jobs(name, { state, after, limit: jobsPerPage, signal })
    return { rows: items.map(jobRow), after, next }
  },
  async job({ cluster, ref, query, signal }) {
    const { queues, name } = scopeOf(cluster, ref)
    const id = query.get('id') ?? ''
    let job = await queues.job(name, id, { signal })
    // A pasted id often has a space around it, but an id may also contain one.
    if (job === undefined && ![id, ''].includes(id.trim())) job = await queues.job(name, id.trim(), { signal })
    return { job: job && jobDetails(job) }
  },
  async schedules({ cluster, ref, query, signal }) {
    const { queues, name } = scopeOf(cluster, ref)
    const after = query.get('after') ?? undefined
    const { items, next } = await queues.schedules(name, { after, limit: jobsPerPage, signal })
    return { rows: items.map(scheduleRow), after, next }
  },
  rollback: ({ cluster, ref, query, signal }) => planServiceRollback(cluster, ref, Number(query.get('to')), { signal }),
  async stackRollback({ cluster, ref, query, signal }) {
    const scope = scopeOf(cluster, ref)
    return await planStackRollback(scope, scope.name, Number(query.get('to')), { signal })
  },
  drain: ({ cluster, ref, signal }) => planDrain(cluster, ref, { signal }),
  async history({ cluster, ref, query, signal }) {
    const of = query.get('of')
    const { usage, name } = of === 'stack' ? scopeOf(cluster, ref) : { usage: cluster.usage, name: ref }
    try {
      const { points } = await usage.history({ [of === 'stack' || of === 'node' ? of : 'service']: name }, { signal })
      return points.map(({ at, ...metrics }) => ({ atMs: at.getTime(), ...metrics }))
    } catch (error) {
      // A key for one namespace may not see a node's history.
      if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throw error
      return []
    }
  },
  async volumes({ cluster, signal }) {
    try {
      const { items } = await cluster.volumes.list({ signal })
      return items.toSorted((a, b) => (b.sizeBytes ?? 0) - (a.sizeBytes ?? 0)).map(volumeRow)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throw error
      return []
    }
  },
  async backup({ cluster, signal }) {
    try {
      const { schedule, lastGood } = await cluster.backups.status({ signal })
      return { ...(schedule && { state: schedule.state }), ...(lastGood && { goodAtMs: lastGood.startedAt.getTime() }) }
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) throw error
      return {}
    }
  },
  async taskUsage({ cluster, ref, query, signal }) {
    const { items } = await cluster.usage.tasks({ [query.get('of') === 'node' ? 'node' : 'service']: ref }, { signal })
    return items.map(usageRow)
  },
}

export function readerOf(name: string): ((request: Request) => Promise<object>) | undefined {
  const read = Object.hasOwn(readers, name) ? readers[name as keyof ReadResponses] : undefined
  return read && ((request) => read({ ...request, ref: unescaped(request.ref) }))
}

async function urlsOf({ cluster, signal, httpPorts }: Request, service: Service): Promise<readonly string[]> {
  return [...routeUrls(service.spec.routes ?? [], httpPorts), ...(await cluster.services.addresses(service, { signal }))]
}
