/** Validates the mounts of a task. */

import { posix } from 'node:path'
import { expectedVolumeName, type Mount, volumeNameForm } from '../../data/mount.js'
import { abilitiesOf, driverOf, isContainer } from '../../nodes/driver-abilities.js'
import { replaceTemplates, templateAdvice, unknownTemplates } from '../../tasks/task-templates.js'
import { type Scoped, scopedNameCharsMax } from '../../tenants/scope.js'
import { checkSchema, invalidSpecError } from '../../validate.js'
import type { TaskTemplate } from '../service.js'
import { schemaOf } from '../spec-field.js'
import { mountFields } from '../task-fields.js'

const schemas = {
  files: schemaOf(mountFields.files),
  volume: schemaOf(mountFields.volume),
  bind: schemaOf(mountFields.bind),
  tmpfs: schemaOf(mountFields.tmpfs),
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkMounts(task: TaskTemplate): void {
  const { mounts = [] } = task
  // A custom driver's abilities are unknown here (`isAssumed`). Only the nodes know whether it mounts anything without an image.
  if (mounts.length > 0 && !isContainer(task) && !abilitiesOf(driverOf(task)).isAssumed)
    throw invalidSpecError('task.mounts', 'applies only to containers; set task.image, or leave it out', undefined)
  const targets = new Set<string>()
  for (const [index, mount] of mounts.entries()) {
    const where = `task.mounts[${index}]`
    checkSchema(schemas[mount.type], mount, where)
    checkSource(mount, `${where}.source`)
    rejectUnknownTemplate(mount.target, `${where}.target`)
    const target = posix.resolve(mount.target)
    if (target === '/') throw invalidSpecError(`${where}.target`, 'nothing can be mounted at /; choose a directory', mount.target)
    if (targets.has(target))
      throw invalidSpecError(`${where}.target`, `another mount is at ${target} already; keep one of them`, target)
    targets.add(target)
  }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if a volume's name would be too long with its namespace prefix */
export function checkScopedMounts({ namespace, mounts = [] }: Scoped & Pick<TaskTemplate, 'mounts'>): void {
  const isLong = (mount: Mount): boolean => mount.type === 'volume' && (mount.source?.length ?? 0) > scopedNameCharsMax
  const index = namespace === undefined ? -1 : mounts.findIndex(isLong)
  if (index >= 0)
    throw invalidSpecError(
      `task.mounts[${index}].source`,
      `expected at most ${scopedNameCharsMax} characters in a namespace`,
      undefined,
    )
}

function checkSource(mount: Mount, where: string): void {
  if (mount.type === 'tmpfs' || mount.type === 'files' || mount.source === undefined) return
  const { source } = mount
  rejectUnknownTemplate(source, where)
  if (mount.type === 'volume' && !volumeNameForm.test(replaceTemplates(source, 'xx')))
    throw invalidSpecError(where, `expected ${expectedVolumeName}, got ${JSON.stringify(source)}`, source)
  // The engine creates a source only for mounts in its short form, whose parts are separated by colons.
  if (mount.type === 'bind' && mount.createSource === true && `${source}${mount.target}`.includes(':'))
    throw invalidSpecError(
      where,
      'a path with a colon cannot be created; create it on the node and leave out createSource',
      source,
    )
}

function rejectUnknownTemplate(value: string, where: string): void {
  const [unknown] = unknownTemplates(value)
  if (unknown !== undefined) throw invalidSpecError(where, `unknown template ${unknown}; ${templateAdvice}`, value)
}
