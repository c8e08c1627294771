/**
 * Runs on the leader. After a stack in Compose mode changes nodes, its tasks wait for the project files that they mount. This
 * controller polls the new node, and lets them start once the files are there, however they arrived.
 */

import { type ControllerLoop, controllerLoop } from '../../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { absenceOf } from '../../../control/orchestrator/volumes/targets.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { projectPathsOf } from '../../../protocol/store/resources/stack/queries.js'
import { stateOfFiles } from './read-files.js'

const checkIntervalMs = 5_000

export function projectFilesController(deps: FeatureDeps): ControllerLoop {
  return controllerLoop(deps, {
    name: 'project files',
    wakeOn: ['node', 'service'],
    subscribe: (wake) => [deps.store.onWrite(['stackNode'], wake)],
    async round({ view, submit }) {
      let isWaiting = false
      // `awaited` lists the project paths that have not been seen on the stack's node since it changed.
      for (const record of [...view.stackNodes()].filter(({ awaited }) => awaited.length > 0)) {
        const node = view.nodeByName(record.node)
        if (node === undefined || absenceOf(node) !== undefined) continue
        const paths: string[] = []
        for (const { path, inner } of projectPathsOf(view, record).filter((each) => record.awaited.includes(each.path))) {
          // An engine that does not respond is listed as a problem of its node.
          const state = await stateOfFiles(deps, node.id, path).catch(() => 'missing')
          // If a backup is about to restore the path, its mere existence proves nothing: it may be empty, or have been created by
          // a restored volume inside it.
          const isThere = record.inBackup?.includes(path) ? state === 'data' && inner.length === 0 : state !== 'missing'
          if (isThere) paths.push(path)
          else isWaiting = true
        }
        const of = { stack: record.stack, ...inNamespace(record.namespace) }
        if (paths.length > 0) await submit([{ op: 'stackNode.filesArrived', ...of, node: node.name, paths }])
      }
      return isWaiting ? { againMs: checkIntervalMs } : undefined
    },
  })
}
