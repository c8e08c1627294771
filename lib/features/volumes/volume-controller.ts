import type { ControlDeps } from '../../control/manager/api/deps.js'
import { type ControllerRound, controllerLoop } from '../../control/manager/controllers/controller.js'
import { isOrdinary } from '../../control/manager/controllers/health.js'
import type { Controller } from '../../control/manager/controllers/leadership.js'
import { lookUpMs, type NodeEngines } from '../../control/manager/engines/engines.js'
import { isPath, sourceOf, unseenMark } from '../../model/data/volume.js'
import type { Op } from '../../protocol/store/command.js'
import { boundVolumesOfTask, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'

/**
 * The delay before a round. A shorter one batches fewer changes, but until the round, the replacement of a new volume would go
 * unnoticed.
 */
const firstPauseMs = 100
/** The pause doubles up to this while work is left. */
const pauseMaxMs = 600_000

/**
 * Runs on the leader, and records a fingerprint ("mark") for each volume or directory once it exists on its node. Later tasks are
 * checked against it, so that they do not start on data that was replaced.
 */
export function volumeController(deps: ControlDeps): Controller {
  const { store, engines } = deps
  return controllerLoop(deps, {
    name: 'volumes',
    wakeOn(change) {
      if (change.kind !== 'task') return change.kind === 'cluster' || change.kind === 'node'
      return (
        change.type === 'set' && store.view().spec(change.object.service, change.object.specVersion)?.task.mounts !== undefined
      )
    },
    gatherMs: firstPauseMs,
    async round(round) {
      const nodes = engines.nodes()
      // A node that fails is asked again in the next round.
      const work = nodes.map(({ id }) => markData(engines, id, round))
      const results = await Promise.allSettled(work)
      for (const result of results) if (result.status === 'rejected' && !isOrdinary(result.reason)) throw result.reason
      const isDone = results.every((result) => result.status === 'fulfilled' && result.value)
      return isDone ? undefined : { againMs: Math.min(pauseMaxMs, 2 * round.waitedMs) }
    },
  })
}

/** Resolves with false if some data is still to appear. */
async function markData(engines: NodeEngines, node: string, { view, signal, submit }: ControllerRound): Promise<boolean> {
  const unmarked = [...view.volumes()].filter(({ name, mark }) => mark === undefined && volumeOwnerOf(view, name)?.node === node)
  const tasks = unmarked.length === 0 ? [] : [...view.tasksOfNode(node)]
  const usedIn = (state: string) =>
    new Set(tasks.flatMap((task) => (task.observed === state ? boundVolumesOfTask(view, task) : [])))
  const [starting, running] = [usedIn('starting'), usedIn('running')]
  // The data should exist if it was used before, or if a task is starting with it. `awaits: 'creation'` means that a fresh start
  // was accepted.
  const due = unmarked.filter(({ name, hasData, awaits }) => (hasData && awaits !== 'creation') || starting.has(name))
  if (due.length === 0) return true
  const sources = due.map(({ name }) => sourceOf(name))
  const inspections = await engines.call(node, 'inspectData', { sources }, lookUpMs, signal)
  const ops = due.flatMap(({ name }, index): Op[] => {
    const inspection = inspections[index]
    // A path that a running task mounts, but that the peer cannot see, gets the placeholder `unseenMark`.
    const mark = inspection?.state === 'present' ? inspection.mark : isPath(name) && running.has(name) ? unseenMark : undefined
    const isOpen = view.volume(name)?.mark === undefined
    return mark !== undefined && isOpen ? [{ op: 'volume.mark', name, node, mark }] : []
  })
  await submit(ops)
  return ops.length === due.length
}
