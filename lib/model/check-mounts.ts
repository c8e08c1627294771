/** Validates the mounts of a task. */
import { posix } from 'node:path'
import { abilitiesOf, driverOf, isContainer } from './driver-abilities.js'
import type { Mount } from './mount.js'
import type { TaskTemplate } from './service.js'
import { replaceTemplates, unknownTemplates } from './task-templates.js'
import {
  anything,
  check,
  flag,
  invalid,
  listOf,
  object,
  oneOf,
  openObject,
  optional,
  text,
  textMap,
  wholeNumber,
} from './validate.js'

const mountsMax = 128
/** Docker's rule for the names of volumes. */
export const volumeNameForm = /^[A-Za-z0-9][-\w.]{1,254}$/
export const tmpfsOptionForm =
  /^(?:exec|suid|dev|(?:no)?(?:dir|rel|strict)?atime|a?sync|dirsync|(?:uid|gid|nr_inodes|nr_blocks|size)=\d{1,20}[kmg%]?)$/
const volumeWords = 'a volume name of 2 to 255 letters, digits, - _ and .; for a path on the node use type "bind"'

const path = text(/^\/[^\0]{0,4095}$/, 'an absolute path')
const pairs = textMap(/^[^\0]{1,256}$/, 'a name of 1 to 256 characters', /^[^\0]{0,4096}$/, 'text of at most 4096 characters')
const common = { type: anything(), target: path, readOnly: optional(flag()) }

const schemas = {
  volume: object({
    ...common,
    source: optional(text(/^[^\0]{1,512}$/, volumeWords)),
    noCopy: optional(flag()),
    labels: optional(pairs),
    driver: optional(text(/^\w[-\w./:]{0,254}$/, 'the name of a volume driver')),
    driverOptions: optional(pairs),
    shared: optional(flag()),
  }),
  bind: object({
    ...common,
    source: path,
    createSource: optional(flag()),
    shared: optional(flag()),
    propagation: optional(oneOf(['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'])),
  }),
  tmpfs: object({
    ...common,
    sizeBytes: optional(wholeNumber(1, Number.MAX_SAFE_INTEGER, 'bytes')),
    mode: optional(wholeNumber(0, 0o7777, 'permission bits, such as 0o1777')),
    options: optional(listOf(text(tmpfsOptionForm, 'an option of a tmpfs, such as exec or uid=1000'), 32, 'options')),
  }),
}

/** Checks only each mount's type. `checkMounts` checks the rest. */
export const mountsSchema = listOf(openObject({ type: oneOf(['volume', 'bind', 'tmpfs']) }), mountsMax, 'mounts')

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkMounts(task: TaskTemplate): void {
  const { mounts = [] } = task
  // Only the nodes know whether another driver mounts anything without an image.
  if (mounts.length > 0 && !isContainer(task) && !abilitiesOf(driverOf(task)).isAssumed)
    throw invalid('task.mounts', 'applies only to containers; set task.image, or leave it out', undefined)
  const targets = new Set<string>()
  for (const [index, mount] of mounts.entries()) {
    const where = `task.mounts[${index}]`
    check(schemas[mount.type], mount, where)
    checkSource(mount, `${where}.source`)
    refuseUnknownTemplate(mount.target, `${where}.target`)
    const target = posix.resolve(mount.target)
    if (target === '/') throw invalid(`${where}.target`, 'nothing can be mounted at /; choose a directory', mount.target)
    if (targets.has(target)) throw invalid(`${where}.target`, `another mount is at ${target} already; keep one of them`, target)
    targets.add(target)
  }
}

function checkSource(mount: Mount, where: string): void {
  if (mount.type === 'tmpfs' || mount.source === undefined) return
  const { source } = mount
  refuseUnknownTemplate(source, where)
  if (mount.type === 'volume' && !volumeNameForm.test(replaceTemplates(source, 'xx')))
    throw invalid(where, `expected ${volumeWords}, got ${JSON.stringify(source)}`, source)
  // The engine creates a source only for mounts in its short form, whose parts are separated by colons.
  if (mount.type === 'bind' && mount.createSource === true && `${source}${mount.target}`.includes(':'))
    throw invalid(where, 'a path with a colon cannot be created; create it on the node and leave out createSource', source)
}

function refuseUnknownTemplate(value: string, where: string): void {
  const [unknown] = unknownTemplates(value)
  if (unknown !== undefined)
    throw invalid(where, `unknown template ${unknown}; see docs/guides/volumes.md for the known ones`, value)
}
