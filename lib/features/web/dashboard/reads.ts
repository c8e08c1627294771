/**
 * The handlers of the dashboard's `GET /api/NAME/REF` endpoints, which serve details that are not in the streamed tables.
 * Responses never include the values of environment variables or secrets.
 */

import { unescape as unescaped } from 'node:querystring'
import { isOneOf } from '../../../base/errors.js'
import { changedFields } from '../../../model/spec/changed-fields.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import { guardWarnings } from '../../../model/traffic/route-guards.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { scopeOf } from './actions.js'
import { drainLines, releaseRow, routeUrls, runRow, specRows, versionRow, volumeRow } from './detail-rows.js'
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

/** The errors with which an older manager, or a cluster below feature level 5, rejects a call that it does not support. */
export const olderClusterCodes = ['ERR_SKEIN_UNKNOWN_METHOD', 'ERR_SKEIN_INVALID_OPTION', 'ERR_SKEIN_PRECONDITION'] as const

const jobsPerPage = 20

const readers: { readonly [Name in keyof ReadResponses]: (request: Request) => Promise<ReadResponses[Name]> } = {
  async service(request) {
    const { cluster, ref, signal } = request
    const service = await cluster.services.get(ref, { signal })
    const versions = cluster.services.versions(service.id, { signal, changes: true }).catch((error: unknown) => {
      if (!isOneOf(error, olderClusterCodes)) throw error
      return cluster.services.versions(service.id, { signal })
    })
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
      if (!isOneOf(error, [...olderClusterCodes, 'ERR_SKEIN_NOT_FOUND'])) throw error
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
    const job = await queues.job(name, query.get('id') ?? '', { signal })
    return { job: job && jobDetails(job) }
  },
  async schedules({ cluster, ref, query, signal }) {
    const [{ queues, name }, after] = [scopeOf(cluster, ref), query.get('after') ?? undefined]
    const { items, next } = await queues.schedules(name, { after, limit: jobsPerPage, signal })
    return { rows: items.map(scheduleRow), after, next }
  },
  async stackRollback({ cluster, ref, query, signal }) {
    const { stacks, name } = scopeOf(cluster, ref)
    const { create, update, remove } = await stacks.planRollback(name, { to: Number(query.get('to')), signal })
    return [
      ...update.flatMap(({ current, spec }) => guardWarnings(current.spec, spec)).map((text) => ({ tone: 'bad', text }) as const),
      ...remove.map(({ name }) => ({ tone: 'bad', text: `${name} is removed` }) as const),
      ...update.map(({ current, spec }) => {
        const paths = changedFields(current.spec, spec).map(({ path }) => path)
        return { tone: 'busy', text: `${spec.name} is updated: ${paths.join(', ')}` } as const
      }),
      ...create.map(({ name }) => ({ tone: 'busy', text: `${name} is created` }) as const),
    ]
  },
  async drain({ cluster, ref, signal }) {
    try {
      const plans = await cluster.nodes.planDrain(ref, { signal })
      return drainLines(plans.map((plan) => ({ ...plan, name: qualifiedName(plan, plan.name) })))
    } catch (error) {
      if (!isOneOf(error, ['ERR_SKEIN_UNKNOWN_METHOD'])) throw error
      return [{ tone: 'warn', text: 'The managers run a release that cannot plan a drain.' }]
    }
  },
  async history({ cluster, ref, query, signal }) {
    const of = query.get('of')
    const { usage, name } = of === 'stack' ? scopeOf(cluster, ref) : { usage: cluster.usage, name: ref }
    try {
      const { points } = await usage.history({ [of === 'stack' || of === 'node' ? of : 'service']: name }, { signal })
      return points.map(({ at, ...metrics }) => ({ atMs: at.getTime(), ...metrics }))
    } catch (error) {
      // A key for one namespace may not see a node's history.
      if (!isOneOf(error, [...olderClusterCodes, 'ERR_SKEIN_FORBIDDEN'])) throw error
      return []
    }
  },
  async volumes({ cluster, signal }) {
    try {
      const { items } = await cluster.volumes.list({ signal })
      return items.toSorted((a, b) => (b.sizeBytes ?? 0) - (a.sizeBytes ?? 0)).map(volumeRow)
    } catch (error) {
      if (!isOneOf(error, [...olderClusterCodes, 'ERR_SKEIN_FORBIDDEN'])) throw error
      return []
    }
  },
  async backup({ cluster, signal }) {
    try {
      const { schedule, lastGood } = await cluster.backups.status({ signal })
      return { ...(schedule && { state: schedule.state }), ...(lastGood && { goodAtMs: lastGood.startedAt.getTime() }) }
    } catch (error) {
      if (!isOneOf(error, [...olderClusterCodes, 'ERR_SKEIN_FORBIDDEN'])) throw error
      return {}
    }
  },
  async taskUsage({ cluster, ref, query, signal }) {
    try {
      return (await cluster.usage.tasks({ [query.get('of') === 'node' ? 'node' : 'service']: ref }, { signal })).items.map(
        usageRow,
      )
    } catch (error) {
      if (!isOneOf(error, olderClusterCodes)) throw error
      return []
    }
  },
}

export function readerOf(name: string): ((request: Request) => Promise<object>) | undefined {
  const read = Object.hasOwn(readers, name) ? readers[name as keyof ReadResponses] : undefined
  return read && ((request) => read({ ...request, ref: unescaped(request.ref) }))
}

async function urlsOf({ cluster, signal, httpPorts }: Request, service: Service): Promise<readonly string[]> {
  return [...routeUrls(service.spec.routes ?? [], httpPorts), ...(await cluster.services.addresses(service, { signal }))]
}
