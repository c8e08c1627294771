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
  const controller =
    (limit.memoryBytes && !info.MemoryLimit && 'memory') ||
    (limit.cpuNanos && !info.CpuCfsQuota && 'cpu') ||
    (limit.pids && !info.PidsLimit && 'pids')
  if (controller)
    throw new Error(
      `the engine cannot enforce the ${controller} limit; enable the cgroup controller ${controller}, or remove the limit`,
    )
}
