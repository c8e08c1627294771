/** Names an image's own VOLUME before any task is created, for plans and for deploys that do not wait. */

import type { Engines } from '../../../control/manager/engines/engines.js'
import { dataOf, imagePathsOf, innerWords, unboundWords } from '../../../model/data/volume.js'
import { driverOf } from '../../../model/nodes/driver-abilities.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Scoped } from '../../../model/tenants/scope.js'

/** The look-up only serves a warning, so it asks few engines and does not wait for a slow one. */
const enginesAskedMax = 16
const withinMs = 1_000

/** Undefined if no engine has the image yet. If bound data holds the task on its node, only a VOLUME inside a mount is named. */
export async function imageVolumeWarning(
  engines: Pick<Engines, 'nodes' | 'askAll'>,
  spec: ServiceSpec,
  owner: Scoped = {},
): Promise<string | undefined> {
  const { image, mounts } = spec.task
  if (image === undefined) return undefined
  const { resolved } = resolveServiceSpec(spec)
  const isHeld = resolved.mode.isGlobal || dataOf(resolved, 'new', 1).some(({ binds }) => binds)
  if (isHeld && mounts === undefined) return undefined
  const asked = engines.nodes(spec.placement?.constraints, driverOf(spec.task), owner).slice(0, enginesAskedMax)
  const found = await engines.askAll(asked, 'findImage', { image, ...owner }, withinMs)
  const paths = imagePathsOf(
    found.flatMap(({ answer }) => answer.volumes ?? []),
    mounts,
  )
  const words = isHeld || paths.length === 0 ? innerWords(paths, mounts) : unboundWords(paths)
  return words && `${spec.name}: ${words}`
}
