/**
 * The ids of tasks as Docker's clients see them. The docker command prints twelve characters of an id, and in skein's own ids those
 * are the same for all tasks of a service. Pure.
 */

import { createHash } from 'node:crypto'
import { sha256Hex } from '../../../base/values/sha256.js'
import { taskId } from '../../../model/tasks/task.js'
import type { Task } from '../../../protocol/contract/tasks.js'

const digestChars = 5
const numberChars = 4
const idForm = /^[0-9a-z]{5}([0-9a-z]{4})([0-9a-z]{4,6})([0-9a-z]{12})$/

/** A digest, the slot, the generation and the service's id. That makes 25 characters, as in Swarm. */
export function dockerTaskId(task: Pick<Task, 'service' | 'slot' | 'generation'>): string {
  const digest = createHash('sha1').update(taskId(task)).digest().readUInt32BE() % 36 ** digestChars
  const digits = (value: number, chars: number): string => value.toString(36).padStart(chars, '0')
  return digits(digest, digestChars) + digits(task.slot, numberChars) + digits(task.generation, numberChars) + task.service
}

/**
 * Derives a container id from the task id. The real id is known only to the task's node, and a task that runs as a process has
 * none.
 */
export function containerIdOf({ id }: Pick<Task, 'id'>): string {
  return sha256Hex(id)
}

/** skein's id of the task, or undefined if the text is not a whole id from `dockerTaskId`. */
export function ownTaskId(id: string): string | undefined {
  const [, slot = '', generation = '', service = ''] = idForm.exec(id) ?? []
  const task = { service, slot: Number.parseInt(slot, 36), generation: Number.parseInt(generation, 36) }
  return service !== '' && dockerTaskId(task) === id ? taskId(task) : undefined
}
