/**
 * The manager side of a rebuild (disaster recovery from an off-site backup) and of a rehearsal (a test restore with paused
 * services). It plans which node receives each volume. A lost binding is the record of a volume whose data has not been restored
 * yet.
 */
import { listSome } from '../../base/text/list-some.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { recovered } from '../../control/manager/problem-outcome.js'
import { leftOverData } from '../../control/orchestrator/volumes/left-over.js'
import { oldNodeOf } from '../../model/data/rebuild.js'
import { describeData, isPath, sourceOf } from '../../model/data/volume.js'
import type { rebuildMethods } from '../../protocol/contract/data/rebuild.js'
import { namespaceView } from '../../protocol/store/namespace-view.js'
import { findService } from '../../protocol/store/queries.js'
import { isRehearsal, lostBindings } from '../../protocol/store/resources/cluster/rebuild.js'
import { stacksInRebuild } from '../../protocol/store/resources/stack/queries.js'
import { rehearsalWarning } from '../backup/restore-warnings.js'
import { planRebuild, type RebuildHost, survivingData } from './placement.js'

/** The timeout for measuring a node's free disk space, which starts a container. */
const surveyWithinMs = 50_000

export function rebuildManager(deps: FeatureDeps) {
  const { store, writer } = deps
  const handlers: Handlers<keyof typeof rebuildMethods> = {
    'rebuild.status': async () => {
      const view = store.view()
      const run = view.cluster?.rebuild?.run
      const waiting = lostBindings(view).length + stacksInRebuild(view).length
      const warning = rehearsalWarning(view)
      return run === undefined ? null : { run, waiting, isRehearsal: isRehearsal(view), ...(warning && { warning }) }
    },
    'rebuild.plan': async ({ archives }) => {
      const machines = await inspectHosts(deps)
      return planRebuild(store.view(), archives, machines)
    },
    'rebuild.surviving': async ({ nodes }) => survivingData(store.view(), nodes, await inspectHosts(deps)),
    'rebuild.start': ({ service: ref }, context) =>
      writer.once(context, () => {
        const service = ref === undefined ? undefined : findService(namespaceView(store.view(), context), ref).id
        return writer.submit([{ op: 'rehearsal.start', ...(service && { service }) }], context)
      }),
  }
  return managerFeature({ handlers, problems: { finders: [findRebuild], endings: { rebuild: () => recovered } } })
}

async function inspectHosts({ store, engines }: FeatureDeps): Promise<ReadonlyMap<string, RebuildHost>> {
  const sources = [...new Set(lostBindings(store.view()).map(({ name }) => sourceOf(name)))]
  const nodes = sources.length === 0 ? [] : engines.nodes()
  const [inspections, surveys] = await Promise.all([
    engines.callAll(nodes, 'inspectData', { sources }, 5 * lookUpMs),
    engines.callAll(nodes, 'surveyData', { places: [] }, surveyWithinMs),
  ])
  const hosts = inspections.map(async ({ node, response }) => {
    const found = sources.filter((source, at) => response[at]?.state === 'present' && !(isPath(source) && response[at].isEmpty))
    // The peer's user may not see a directory that the node had in the old cluster, so those are inspected from a container.
    const own = lostBindings(store.view()).flatMap((each) => (oldNodeOf(each) === node.name ? sourceOf(each.name) : []))
    const unseen = sources.filter((source, at) => response[at]?.state === 'unknown' && isPath(source) && own.includes(source))
    const places = unseen.map((source) => ({ source }))
    const [looks] =
      places.length === 0 ? [{ response: [] }] : await engines.callAll([node], 'lookAtData', { places }, surveyWithinMs)
    if (looks === undefined) return []
    found.push(...unseen.filter((_, at) => looks.response[at]?.state === 'data'))
    const freeBytes = surveys.find((each) => each.node === node)?.response.engineDisk.freeBytes
    return [[node.id, { found, freeBytes }] as const]
  })
  return new Map((await Promise.all(hosts)).flat())
}

function* findRebuild({ view }: ProblemContext): Generator<FoundProblem> {
  const lost = lostBindings(view).map(({ name }) => describeData(name))
  // Left-over data belonged to removed replicas, so no task waits for it.
  const isAwaited = lost.length > leftOverData(view).size
  if (lost.length > 0)
    yield {
      id: 'rebuild/data',
      kind: 'volume',
      severity: isAwaited ? 'critical' : 'warning',
      outage: isAwaited,
      title: `Data has not been restored yet from the backup: ${listSome([...new Set(lost)])}`,
      detail: isAwaited ? 'tasks that mount this data wait' : 'it belonged to removed slots, and new backups do not include it',
      remedy: 'the command with --restore says why; if it has exited, repeat it',
    }
  if (isRehearsal(view))
    yield {
      id: 'rebuild/rehearsal',
      kind: 'tasks',
      severity: 'warning',
      title: 'This cluster is a test restore: services, schedules, ACME and the webhook are paused',
      detail: '',
      remedy: 'skein rehearsal start SERVICE starts one service; once the old cluster is stopped, skein rehearsal end starts all',
    }
}
