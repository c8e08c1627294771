/**
 * Warns if a stack mounts project files on another node, while the same paths exist on this machine. That happens after
 * `stacks.move`, and local edits then have no effect. It applies only to Compose mode, which runs a stack on one node and mounts
 * its project directory there.
 */

import { existsSync } from 'node:fs'
import { listSome } from '../../base/text/list-some.js'
import type { Workflow } from '../../control/client/workflow.js'
import { isWithin } from '../../model/data/transfer.js'
import { modeLabels } from '../../model/stacks/stack-mode.js'
import { stackConstraintOf } from '../../model/stacks/stack-node.js'
import type { Service } from '../../protocol/contract/service-state.js'
import { readHosts } from './deploy/read-site.js'
import { bindsOf, recordedHostOf } from './mode/context.js'

export async function warnOfLocalCopies(flow: Workflow, stack: string, services: readonly Service[]): Promise<void> {
  const paths = services.flatMap(({ spec }) => {
    const dir = spec.labels?.[modeLabels.dir]
    // Skip services that have no project directory, or that the file places itself instead of leaving them on the stack's node.
    if (dir === undefined || stackConstraintOf(spec) === undefined) return []
    return bindsOf(spec).flatMap(({ source }) => (isWithin(source, dir) && existsSync(source) ? source : []))
  })
  if (paths.length === 0) return
  const stackHost = recordedHostOf(await readHosts(flow, { name: stack, services: [], networks: [] }))
  if (stackHost === undefined || stackHost.isCaller) return
  flow.warn(
    'files',
    `${stack} mounts ${listSome([...new Set(paths)])} on ${stackHost.name}, so edits on this machine have no effect; edit the files there`,
  )
}
