/** The client's `cluster.tasks` API, which inspects tasks, reads their logs, and runs commands in them. */

import { withServiceRef } from '../../model/service-ref.js'
import { parseSignal } from '../../model/tasks/signals.js'
import { headOf, rejectUnknownOptions, sharedOptions, withoutRequestId } from '../../protocol/contract/call-options.js'
import { readParams } from '../../protocol/contract/read-params.js'
import type { Tasks } from '../../protocol/contract/tasks.js'
import { type ClientCalls, splitFilter } from './calls.js'
import { readTasks } from './read-tasks.js'
import { taskAccess } from './task-access.js'

export function tasksOver({ caller, call, logs }: ClientCalls): Tasks {
  return {
    get: (ref, o) => call('tasks.get', { ref }, o),
    async list(input = {}, options) {
      const [filter, o] = splitFilter(withServiceRef(input), options)
      // Called only to validate the options.
      headOf('tasks.list', o)
      rejectUnknownOptions('tasks.list', input, ['service', 'node', ...sharedOptions])
      const { items, version, stale } = await readTasks(caller, readParams('tasks.list', filter), () =>
        headOf('tasks.list', withoutRequestId(o)),
      )
      return { items, version, stale }
    },
    why: (ref, o) => call('tasks.why', { ref }, o),
    addresses: (node, tasks, o) => call('tasks.addresses', { node, tasks }, o),
    containers: (ref, o) => call('tasks.containers', { ref }, o),
    processes: (ref, o) => call('tasks.processes', { ref }, o),
    signal: async (ref, signal, o) => await call('tasks.signal', { ref, signal: parseSignal(signal) }, o),
    logs: (ref, o, ...extra) => logs('tasks.logs', { task: ref }, o, extra),
    ...taskAccess({ caller, call }),
  }
}
