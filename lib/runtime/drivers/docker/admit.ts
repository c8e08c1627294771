import { type LimitController, limitControllers, whyUnenforced } from '../../../model/nodes/limit-controllers.js'
import type { Assigned } from '../driver.js'
import type { EngineInfo } from './engine-watch.js'
import type { DockerSettings } from './options.js'

/** Throws unless this node may run the task. An engine would drop a limit that it cannot enforce with only a warning. */
export function assertCanRunTask(
  { spec: { image, container, limit } }: Assigned,
  info: EngineInfo,
  { allowPrivileged }: DockerSettings,
): void {
  if (image === undefined) throw new Error('the docker driver needs an image; set task.image')
  if (container?.privileged && !allowPrivileged)
    throw new Error('this node does not allow privileged containers; start its peer with --allow-privileged')
  const why = whyUnenforced(limit, missingControllersOf(info))
  if (why !== undefined) throw new Error(why)
}

export function missingControllersOf({ MemoryLimit, CpuCfsQuota, PidsLimit }: EngineInfo): readonly LimitController[] {
  return limitControllers.filter((each) => !{ memory: MemoryLimit, cpu: CpuCfsQuota, pids: PidsLimit }[each])
}
