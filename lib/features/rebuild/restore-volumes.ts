/**
 * Restores all volumes and project files in a rebuild (disaster recovery from an off-site backup, or "run"). The client
 * repeatedly asks the leader for a placement plan, and imports whatever has a node. The cluster records what is restored, so any
 * client can resume. Loaded on first use.
 */

import { isSkeinError, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { listSome } from '../../base/text/list-some.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import { type ClientDeps, checkLongDeadline } from '../../control/client/calls.js'
import { rejectNonBooleans, Workflow } from '../../control/client/workflow.js'
import { warnerOf } from '../../model/call-warnings.js'
import { invalidOption, listenerOf, rejectUnknownOptions } from '../../model/options.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import type {
  RebuildEvent,
  RestoreVolumesOptions,
  StackPlacement,
  VolumePlacement,
} from '../../protocol/contract/data/rebuild.js'
import { type SavedFiles, savedPathsOf } from '../backup/off-site/manifest.js'
import type { OpenedBackup } from '../backup/off-site/read-run.js'
import { archiveOf, importedAs, openSource } from './open-source.js'
import { restoreAwaited, restoreFiles } from './restore-files.js'

/** Each plan starts a container on every node, so the pause grows while nothing changes. A new node waits this long at most. */
const pauseMs = { first: 500, most: 10_000 }
/** A failed import has often sent gigabytes, and is repeated only after this time. */
const retryMs = 30_000
const planWithinMs = 120_000
/** A second import makes progress while the first waits for containers. Each buffers a few backup objects in memory. */
const importsAtOnce = 2

const optionNames = [
  'url',
  's3',
  'passphrase',
  'wait',
  'nodes',
  'keepOn',
  'onProgress',
  'onWarning',
  'deadlineMs',
  'signal',
] as const

interface Failure {
  readonly error: Error
  readonly retryAtMs: number
}

interface Step {
  readonly volume: VolumePlacement
  /** Resolves with true if data was restored. */
  restore(flow: Workflow<RebuildEvent>, run: OpenedBackup, volume: VolumePlacement): Promise<boolean>
}

export async function restoreVolumes(deps: ClientDeps, o: RestoreVolumesOptions): Promise<readonly VolumePlacement[]> {
  const { wait = false, nodes = 1, keepOn = [], onProgress, onWarning: _, deadlineMs, ...source } = o
  const { signal } = source
  rejectNonBooleans('rebuild.restoreVolumes', { wait })
  checkLongDeadline('rebuild.restoreVolumes', deadlineMs)
  if (!Number.isInteger(nodes) || nodes < 1) throw invalidOption('nodes', 'expected a whole number from 1', nodes)
  if (!Array.isArray(keepOn) || keepOn.some((name) => typeof name !== 'string'))
    throw invalidOption('keepOn', 'keepOn: expected a list of node names', keepOn)
  const flow = new Workflow<RebuildEvent>(deps, 'rebuild.restoreVolumes', {
    signal,
    ...listenerOf(o),
    onProgress: onProgress as never,
  })
  const endMs = flow.clock.now() + (deadlineMs ?? Number.POSITIVE_INFINITY)
  const sleepWithinDeadline = async (ms: number): Promise<void> => {
    const leftMs = Math.max(0, endMs - flow.clock.now())
    await pause(flow.clock, Math.min(ms, leftMs), signal)
    if (ms < leftMs || signal?.aborted) return
    const message = `${flow.name}: not all data is back after ${deadlineMs} ms; call it again to continue`
    throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'rebuild', timeoutMs: deadlineMs ?? 0 })
  }
  const status = await flow.cluster.rebuild.status(flow.call)
  // Earlier releases refused an unknown option only when they opened the backup.
  const checkNames = status?.waiting ? rejectUnknownOptions : warnOfUnknownOptions<Readonly<Record<string, unknown>>>
  checkNames(flow.name, { ...o, run: undefined, requestId: undefined }, optionNames)
  if (status === null) {
    const message =
      'this cluster was not restored from an off-site backup; `skein volume restore NAME --from URL` restores one volume'
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rebuild', reason: 'not-applicable' })
  }
  // If nothing is left to restore, the backup is not opened, so its storage need not be reachable.
  const run = status.waiting === 0 ? undefined : await openSource(flow.name, { ...source, run: status.run }, flow.clock)
  const archives = (run?.manifest.volumes ?? []).flatMap(({ binding, nodeName, sizeBytes, archive, isUnchanged = false }) =>
    archive === undefined ? [] : { binding, nodeName, sizeBytes, isUnchanged },
  )
  await awaitNodes(flow, run === undefined ? 0 : nodes, sleepWithinDeadline)
  if (run !== undefined && keepOn.length > 0) await keepSurvivingData(flow, keepOn)
  const [restored, failures] = [[] as VolumePlacement[], new Map<string, Failure>()]
  for (let [lastProgress, idle, followsStacks] = ['', 0, false]; ; idle++) {
    const plan = await flow.calls.call('rebuild.plan', { archives }, { deadlineMs: planWithinMs, signal })
    const { stacks = [] } = plan
    const isDue = (each: VolumePlacement) => each.to && (failures.get(keyOf(each))?.retryAtMs ?? 0) <= flow.clock.now()
    const left = [...stacks, ...plan.volumes].filter(({ to }) => to === undefined)
    const steps = stacks.flatMap(stepsOf)
    // Stacks are restored first. A volume's directory may be inside a project directory, which would otherwise already exist and
    // be skipped.
    const first = steps.filter(({ volume }) => isDue(volume))
    const due = first.length > 0 ? first : plan.volumes.filter(isDue).map((volume) => ({ volume, restore: importVolume }))
    // A stack's steps change the plan at once, so it is shown before the first of them only.
    if (JSON.stringify([left, plan.unmet]) !== lastProgress || (due.length > 0 && !followsStacks))
      flow.emit({ type: 'plan', ...plan })
    lastProgress = JSON.stringify([left, plan.unmet])
    followsStacks = first.length > 0
    // Left-over data belonged to removed replicas, so no task waits for it.
    const awaited = [...steps.map(({ volume }) => volume), ...plan.volumes.filter(({ isLeftOver }) => wait || !isLeftOver)]
    if (run !== undefined && (awaited.length === 0 || (due.length === 0 && !wait)))
      await restoreFilesOfDownStacks(flow, run, stacks)
    if (run === undefined || awaited.length === 0) return restored
    if (due.length === 0 && !wait) throw notRestoredError(awaited, failures)
    if (due.length === 0) await sleepWithinDeadline(Math.min(pauseMs.most, pauseMs.first * 2 ** idle))
    else idle = 0
    const work = async (): Promise<void> => {
      for (let step = due.shift(); step !== undefined && !signal?.aborted; step = due.shift()) {
        const { volume } = step
        try {
          if (!(await step.restore(flow, run, volume))) continue
          restored.push(volume)
          if (!signal?.aborted) flow.emit({ type: 'restored', volume })
        } catch (cause) {
          const [error, isFinal] = [cause as Error, !wait || isSkeinError(cause, 'ERR_SKEIN_CORRUPT')]
          failures.set(keyOf(volume), { error, retryAtMs: flow.clock.now() + (isFinal ? Number.POSITIVE_INFINITY : retryMs) })
          if (!signal?.aborted) flow.emit({ type: 'failed', volume, error })
        }
      }
    }
    // The steps of stacks run one at a time, because two stacks may share a project path.
    await Promise.all(Array.from({ length: first.length > 0 ? 1 : importsAtOnce }, work))
    flow.throwIfAborted()
  }
}

/**
 * Waits until `least` nodes are ready and none is in an unknown state. A node that has just joined or restarted has not reported
 * its engine yet, and its data must not go to another node.
 */
async function awaitNodes(flow: Workflow, least: number, rest: (ms: number) => Promise<void>): Promise<void> {
  for (; least > 0; await rest(pauseMs.first)) {
    const { items } = await flow.cluster.nodes.list(flow.call)
    if (items.filter(({ state }) => state === 'ready').length >= least && items.every(({ state }) => state !== 'unknown')) return
  }
}

/** Data that cannot be bound is not restored either: the plan lets it wait for the operator. */
async function keepSurvivingData(flow: Workflow<RebuildEvent>, nodes: readonly string[]): Promise<void> {
  const { signal } = flow.call
  for (const volume of await flow.calls.call('rebuild.surviving', { nodes: [...nodes] }, { deadlineMs: planWithinMs, signal })) {
    const { volumes } = flow.cluster.namespace(namespaceOf(volume))
    const event = await volumes.bind(volume.name, volume.from, { signal }).then(
      () => ({ type: 'restored', volume }) as const,
      (error: Error) => ({ type: 'failed', volume, error }) as const,
    )
    flow.throwIfAborted()
    flow.emit(event)
  }
}

/** A stack that is down has no node until its volumes are back, and no record of the files that it lacks. So these come last. */
async function restoreFilesOfDownStacks(flow: Workflow, run: OpenedBackup, waiting: readonly StackPlacement[]): Promise<void> {
  const isSettled = (files: SavedFiles) =>
    !waiting.some(({ name, namespace }) => name === files.stack && namespace === files.namespace)
  await restoreAwaited(flow.calls, run, isSettled, flow.call)
}

/** A stack gets its node first, and then its project files. */
function stepsOf({ files, ...stack }: StackPlacement): readonly Step[] {
  const { name, from, to = '' } = stack
  if (to !== from) {
    const restore: Step['restore'] = async ({ cluster, call }) => {
      await cluster.namespace(namespaceOf(stack)).stacks.move(name, to, { signal: call.signal, wait: false })
      return false
    }
    return [{ volume: { ...stack, name: `stack ${name}` }, restore }]
  }
  const restore: Step['restore'] = async (flow, run, { name: path }) => {
    const saved = savedPathsOf(run.manifest).find(
      (each) => each.namespace === stack.namespace && each.stack === name && each.path === path,
    )
    if (saved === undefined) throw notInBackupError(path)
    return (await restoreFiles(flow.calls, run, saved, { isNamed: false, signal: flow.call.signal })).isWritten
  }
  return files.map((path) => ({ volume: { ...stack, name: path }, restore }))
}

async function importVolume(flow: Workflow<RebuildEvent>, run: OpenedBackup, volume: VolumePlacement): Promise<boolean> {
  const { name, to, isShared } = volume
  const { signal, onWarning } = flow.call
  const { volumes } = flow.cluster.namespace(namespaceOf(volume))
  const entry = run.manifest.volumes.find((each) => each.namespace === volume.namespace && importedAs(each) === name)
  if (entry === undefined) throw notInBackupError(name)
  const onBytes = (doneBytes: number) => flow.emit({ type: 'bytes', volume, doneBytes, totalBytes: entry.sizeBytes })
  // Shared data is unchanged uploaded files that the node gets for another replica, so its own record is just dropped.
  if (isShared) await volumes.remove(name, { force: true, signal, onWarning })
  // Without `force`, the import is rejected if the data has been restored meanwhile.
  else
    await volumes.import(name, archiveOf(run, entry, signal, warnerOf(flow.call, 'backup')), {
      to,
      signal,
      onBytes,
      onWarning,
      wait: false,
      outsideLinks: true,
    })
  return true
}

function notInBackupError(name: string): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_FOUND', `the backup lacks ${name}`, { kind: 'volume', ref: name })
}

function keyOf(volume: Pick<VolumePlacement, 'name' | 'namespace'>): string {
  return qualifiedName(volume, volume.name)
}

function notRestoredError(volumes: readonly VolumePlacement[], failures: ReadonlyMap<string, Failure>): Error {
  const [failure] = volumes.flatMap((each) => failures.get(keyOf(each)) ?? [])
  const message = `not restored: ${listSome(volumes.map(keyOf))}; ${volumes[0]?.why}. Their tasks wait; fix the cause, and repeat the command`
  return failure?.error ?? new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rebuild', reason: 'transfer-failed' })
}
