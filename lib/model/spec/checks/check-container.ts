/** Validates the parts of a task template that apply only to containers. */

import { abilitiesOf, driverOf, isContainer } from '../../nodes/driver-abilities.js'
import { invalidSpecError } from '../../validate.js'
import type { TaskTemplate } from '../service.js'
import { fileAccessFields } from '../task-fields.js'

/** Rejects settings that the task's driver would ignore, or that contradict each other. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkContainerTask(task: TaskTemplate): void {
  const { image, container = {}, networks = [] } = task
  if (!isContainer(task)) {
    const [path] = containerPaths(task)
    if (path !== undefined) throw invalidSpecError(path, 'applies only to containers; set task.image, or leave it out', undefined)
    return
  }
  const driver = driverOf(task)
  if (!abilitiesOf(driver).images)
    throw invalidSpecError('task.image', `the ${driver} driver runs no image; leave out task.driver or task.image`, image)
  for (const name of Object.keys(container.aliases ?? {})) {
    if (!(networks.length === 0 ? ['default'] : networks).includes(name))
      throw invalidSpecError(
        `task.container.aliases.${name}`,
        'the task does not join this network; add it to task.networks',
        name,
      )
  }
  for (const [name, { soft, hard }] of Object.entries(container.ulimits ?? {})) {
    if (hard !== -1 && (soft > hard || soft === -1))
      throw invalidSpecError(`task.container.ulimits.${name}.soft`, `is above the hard limit of ${hard}; lower it`, soft)
  }
}

/** The key paths of the container-only settings that the task uses, including the owner and mode of secret and config files. */
function* containerPaths(task: TaskTemplate): Generator<string> {
  if (task.container !== undefined) yield 'task.container'
  for (const kind of ['secrets', 'certificates', 'configs'] as const) {
    for (const [index, use] of (task[kind] ?? []).entries()) {
      const key = typeof use === 'string' ? undefined : Object.keys(fileAccessFields).find((key) => key in use)
      if (key !== undefined) yield `task.${kind}[${index}].${key}`
    }
  }
}
