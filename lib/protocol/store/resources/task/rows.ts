/**
 * Defines the task and slot tables of the managers' replicated store. A slot is one replica of a service, and the generation
 * numbers its successive tasks. A task's id consists of service, slot and generation; its handle is a numeric key.
 */

import { integer, natural, number, oneOf, string } from '../../../../base/wire/decode.js'
import { type Task, taskStates } from '../../../../model/tasks/task.js'
import { unchanged } from '../../backup-rule.js'
import { count, maybe, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow, type RowOf } from '../../resource.js'
import { slotKey, splitKey } from '../service/keys.js'
import { TaskIndex } from './task-index.js'

/** The first 14 fields are always encoded, and `pinnedNode` only if needed. */
const taskForm = openFields<Task>(
  {
    handle: count,
    service: text,
    slot: count,
    generation: count,
    specVersion: count,
    node: maybe(text),
    desired: plain(oneOf('ready', 'running', 'shutdown', 'remove')),
    observed: plain(oneOf(...taskStates)),
    message: text,
    exitCode: maybe(plain(integer)),
    startAfterMs: maybe(plain(number)),
    createdAtMs: plain(number),
    observedAtMs: plain(number),
    version: count,
    pinnedNode: maybe(text),
  },
  14,
)

/**
 * `code` identifies a kind of row on disk, and `form` is its codec. `isWatched` sends changes to the store's watchers, and
 * `isFlat` freezes only a record's top level. Backups leave tasks out, and keep the slots of the services that they contain
 * (`needed`).
 */
export const tasks = defineResource({
  kinds: {
    /** The last generation of a slot, kept after its tasks are gone. Key: `slotKey(service, slot)`. */
    slot: kindOfRow({
      code: 5,
      key: string,
      form: count,
      // Without these rows, the new cluster would reuse task ids of the old cluster.
      backup: { save: (last, { needed }, key) => (needed.has(splitKey(key)[0]) ? last : undefined), restore: unchanged },
    }),
    /** Key: the task's handle. */
    task: kindOfRow({ code: 6, key: natural, form: taskForm, backup: 'dropped', isWatched: true, isFlat: true }),
  },
  open() {
    const index = new TaskIndex()
    return {
      tables: {
        slot: {
          get: (key) => index.lastGeneration(...splitKey(key)),
          put: (key, last) => index.setLastGeneration(...splitKey(key), last),
          rows: () => slotRows(index.copyGenerations()),
        },
        task: {
          get: (handle) => index.get(handle),
          put: (handle, task) => (task === undefined ? index.delete(handle) : index.set(task)),
          rows: () => taskRows(index.copyTasks()),
        },
      },
      view: {
        task: (handle: number) => index.get(handle),
        taskById: (id: string) => index.byId(id),
        tasks: (): Iterable<Task> => index.all(),
        /** @param fromSlot The first slot to include. */
        tasksOfService: (service: string, fromSlot?: number): Iterable<Task> => index.ofService(service, fromSlot),
        /** Generation ascending. */
        tasksOfSlot: (service: string, slot: number) => index.ofSlot(service, slot),
        tasksOfNode: (node: string): Iterable<Task> => index.ofNode(node),
        /** Ids of services that have or had tasks, ascending. Includes removed services that still have tasks. */
        servicesOfTasks: (): Iterable<string> => index.services(),
        servicesOfTasksIn: (namespace: string): Iterable<string> => index.servicesIn(namespace),
        /** Per node, the number of the service's tasks whose observed and desired states are both `running`. */
        runningOfService: (service: string) => index.runningOfService(service),
        /** Live counts over a service's tasks. */
        taskCounts: (service: string) => index.taskCounts(service),
        /** Live counts of the node's unfinished tasks, in no fixed order. */
        sharesOfNode: (node: string) => index.sharesOfNode(node),
        taskCount: () => index.size,
        taskCountOfService: (service: string) => index.countOfService(service),
        taskCountOfSpec: (service: string, specVersion: number) => index.countOfSpec(service, specVersion),
        lastGeneration: (service: string, slot: number) => index.lastGeneration(service, slot) ?? 0,
        slotsOfService: (service: string) => index.slots(service),
        /** Deletes and returns the generation counters of a service that has no tasks. Only apply may call this. */
        forgetSlots: (service: string) => index.takeGenerations(service),
      },
    }
  },
})

// Rows are made one at a time from flat copies, so that the start of a snapshot does not stall a manager.
function* slotRows(generations: ReadonlyMap<string, readonly number[]>): Generator<RowOf<'slot', string, number>> {
  for (const [service, bySlot] of generations) {
    for (const [index, record] of bySlot.entries())
      if (record > 0) yield { kind: 'slot', key: slotKey(service, index + 1), record }
  }
}

function* taskRows(all: readonly Task[]): Generator<RowOf<'task', number, Task>> {
  for (const record of all) yield { kind: 'task', key: record.handle, record }
}
