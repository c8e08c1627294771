/**
 * The service checks of `skein doctor`, which cover every service that has a problem in `skein status`. Missing tasks matter
 * before a peer is stopped, so they are reported without a grace period, and with the reason that `skein task why` gives. These
 * are only warnings, because the stop may be the fix.
 */

import { SkeinError } from '../../../base/errors.js'
import { taskFailureText } from '../../../model/tasks/task-status.js'
import { type InNamespace, qualifiedName } from '../../../model/tenants/namespace.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Problem } from '../../../protocol/contract/insight/problems.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { problemsOfService } from '../service-health.js'
import { checkWarning, listedWarning } from './findings.js'

export type ServiceReads = Pick<Cluster, 'tasks'> & { readonly services: Pick<Cluster['services'], 'list'> }

/** Each explanation costs two calls and a line. The services with the fewest running tasks come first. */
const explainedMax = 5

export async function findServices(
  cluster: ServiceReads,
  problems: Promise<readonly Problem[]>,
  call: Call,
): Promise<readonly Finding[]> {
  const { items } = await cluster.services.list({}, call)
  const services = items.filter(({ job }) => job === undefined)
  const short = services.filter(lacksTasks).sort((a, b) => a.running - b.running)
  const explained = short.slice(0, explainedMax).map(async (service) => {
    const { name, running, desired } = service
    const reason = service.why ?? (await explain(cluster, service, call))
    return checkWarning(
      'services',
      { code: 'tasks-missing', service: qualifiedName(service, name), running, desired },
      reason ?? `see skein service ps ${name}${flagOf(service)}`,
    )
  })
  const others = short.slice(explainedMax).map((service) => qualifiedName(service, service.name))
  const list = short.some(({ namespace }) => namespace !== undefined) ? 'skein service ls --all-namespaces' : 'skein service ls'
  const rest =
    others.length === 0 ? [] : [checkWarning('services', { code: 'more-tasks-missing', services: others }, `see ${list}`)]
  const unready = services.filter((each) => !lacksTasks(each) && (each.ready ?? each.running) < each.running)
  const notReady = unready.map((service) => {
    const { name, running, ready = running, why = '' } = service
    return checkWarning('services', { code: 'tasks-not-ready', service: qualifiedName(service, name), ready, running }, why)
  })
  const named = new Set([...short, ...unready])
  const unnamed = items.filter((service) => !named.has(service))
  return [...(await Promise.all(explained)), ...rest, ...notReady, ...findListed(unnamed, await problems)]
}

function lacksTasks({ running, completed = 0, desired }: Service): boolean {
  return running + completed < desired
}

function findListed(services: readonly Service[], problems: readonly Problem[]): readonly Finding[] {
  const theirs = new Set(services.flatMap(({ id }) => problemsOfService(problems, id)))
  const worstFirst = problems.filter((problem) => theirs.has(problem))
  const displayed = worstFirst.splice(0, explainedMax).map((problem) => listedWarning('services', problem))
  const others = services
    .filter(({ id }) => problemsOfService(worstFirst, id).length > 0)
    .map((each) => qualifiedName(each, each.name))
  return others.length === 0
    ? displayed
    : [...displayed, checkWarning('services', { code: 'more-problems-listed', services: others }, 'see skein status')]
}

async function explain({ tasks }: ServiceReads, { id }: Service, call: Call): Promise<string | undefined> {
  try {
    const task = firstMissing((await tasks.list({ service: id }, call)).items)
    if (task === undefined) return undefined
    if (task.away && task.observed === 'running') return `${task.name} is on ${task.nodeName}, which is down`
    const { text, history } = await tasks.why(task.id, call)
    // The status of a task that awaits its restart gives no cause. The previous attempt has it.
    const failed = [task, ...history.slice(0, 1)].find(({ observed }) => observed === 'failed' || observed === 'rejected')
    if (failed === undefined) return text
    return `${text}${failed === task ? '' : `; the last attempt: ${taskFailureText(failed)}`} (skein task logs ${failed.id}${flagOf(failed)})`
  } catch (error) {
    // The task may be gone by now, or the quorum. The other findings still count.
    if (error instanceof SkeinError && error.code !== 'ERR_SKEIN_ABORTED') return undefined
    throw error
  }
}

/** The newest task of the first slot in which nothing runs. `tasks` are sorted by slot, newest first. */
function firstMissing(tasks: readonly Task[]): Task | undefined {
  const served = new Set(
    tasks.filter((task) => task.observed === 'running' && task.desired === 'running' && !task.away).map(({ slot }) => slot),
  )
  return tasks.find(({ slot }) => !served.has(slot))
}

function flagOf({ namespace }: InNamespace): string {
  return namespace === undefined ? '' : ` --namespace ${namespace}`
}
