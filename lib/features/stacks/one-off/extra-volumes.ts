/** The mounts of `compose run -v`. A path means a path of the caller's machine, so it must never be looked up on another one. */

import { homedir } from 'node:os'
import { resolve } from 'node:path'
import { SkeinError } from '../../../base/errors.js'
import type { BindMount, Mount } from '../../../model/data/mount.js'
import { isSystemPath } from '../../../model/data/storage-locations.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { StackRunSettings } from '../../../protocol/contract/jobs.js'
import { originOf } from '../compose/load-from.js'
import { lastPerTarget } from '../compose/service/volumes.js'
import { hostPath, parseVolume } from '../compose/values/mount-text.js'
import { isInside } from '../deploy/path-uploads.js'
import { hostsFor, type SurveyedHost } from '../mode/context.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PRECONDITION */
export function withVolumes(job: ServiceSpec, stack: Stack, hosts: readonly SurveyedHost[], o: StackRunSettings): ServiceSpec {
  const bases = { dir: resolve(o.cwd ?? '.'), home: homedir() }
  // The node that is the caller's own machine, if the job can run there.
  const caller = hostsFor(job, { hosts }).find(({ isCaller }) => isCaller)
  // `$PWD/backup` arrives as an absolute path.
  const ownDirs = [bases.dir, originOf(stack)?.dir ?? bases.dir].map((dir) => hostPath(dir, bases)).filter((dir) => dir !== '/')
  const bindOf = (mount: BindMount, text: string): Mount => {
    const { source } = mount
    if (caller !== undefined) return isSystemPath(source) ? mount : { ...mount, createSource: true }
    if (text.startsWith('/') && !ownDirs.some((dir) => source === dir || isInside(source, dir))) return mount
    const hint = 'run the command on that node, pipe the data through stdin or stdout, or use skein compose cp'
    const message = `-v ${text}: ${source} is a path of this machine, and ${job.name} runs on another; ${hint}; nothing was changed`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volumes', reason: 'unsupported' })
  }
  const added = (o.volumes ?? []).map((text): Mount => {
    const { mount } = parseVolume(text, bases) ?? {}
    if (mount === undefined) throw invalidOption('volumes', `-v ${text}: expected [SOURCE:]TARGET[:ro]`, text)
    if (mount.type === 'bind') return bindOf(mount, text)
    // As in Compose, a name that the files do not declare is that of a volume of the engine.
    return mount.type === 'volume' && mount.source ? { ...mount, ...originOf(stack)?.volumes().get(mount.source) } : mount
  })
  const task = { ...job.task, mounts: lastPerTarget([...(job.task.mounts ?? []), ...added]) }
  if (caller === undefined || !added.some(({ type }) => type === 'bind')) return { ...job, task }
  const constraints = [...(job.placement?.constraints ?? []), `node.id == ${caller.id}`]
  return { ...job, task, placement: { ...job.placement, constraints } }
}
