import type { Workflow } from '../../../control/client/workflow.js'
import { imageText } from '../../../model/stacks/retained-service.js'
import type { DeployResult } from '../../../protocol/contract/stacks.js'

/**
 * Warns if a deploy rolled one service back while others still use the image that it failed with. Services roll back
 * independently, and a scheduled job has no rollout that could fail, so it would run the broken image later.
 */
export function warnOfRetainedImages(flow: Workflow, { stack, services }: DeployResult): void {
  // Skip jobs without a schedule, which have already run.
  const lasting = services.map(({ service }) => service).filter(({ job, spec }) => job === undefined || spec.mode?.schedule)
  for (const { service, state } of services) {
    const failed = state === 'rolled-back' && service.previous ? imageText(service.previous.task) : undefined
    if (failed === undefined || failed === imageText(service.spec.task)) continue
    const names = lasting.flatMap(({ name, spec }) => (imageText(spec.task) === failed ? name : []))
    if (names.length === 0) continue
    flow.warn(
      'rollout',
      `${names.join(', ')} ${names.length === 1 ? 'keeps' : 'keep'} the image with which ${service.name} failed; to undo the whole deploy, run skein stack rollback ${stack}`,
    )
  }
}
