import type { Service } from '../../api/types.js'
import { nodeStates } from '../../model/node.js'
import { taskStates } from '../../model/task.js'
import type { View } from '../../store/view.js'
import type { Metrics } from '../types.js'

/** Gauges of the whole cluster. Only the leader reports them, so that a sum over all peers counts everything once. */
export function clusterMetrics(view: View, services: readonly Service[]): Metrics {
  return {
    skein_nodes: countBy(nodeStates, view.nodes(), ({ state }) => state),
    skein_tasks: countBy(taskStates, view.tasks(), ({ observed }) => observed),
    skein_service_desired_tasks: Object.fromEntries(services.map(({ name, desired }) => [name, desired])),
    skein_service_running_tasks: Object.fromEntries(services.map(({ name, running }) => [name, running])),
  }
}

function countBy<T, State extends string>(states: readonly State[], items: Iterable<T>, stateOf: (item: T) => State) {
  const counts = Object.fromEntries(states.map((state) => [state, 0])) as Record<State, number>
  for (const item of items) counts[stateOf(item)]++
  return counts
}
