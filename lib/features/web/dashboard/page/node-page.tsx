/**
 * The dashboard's page for one node: its details, alerts, metrics, tasks, volumes and events. `isOld` means that the page's data
 * may be stale.
 */
import { eventsAbout } from '../event-groups.js'
import type { NodeRow } from '../protocol.js'
import { useDashboard } from './dashboard-state.js'
import { RecentEvents } from './events.js'
import { formatAmount, formatByteCount } from './format.js'
import { Graphs } from './graphs.js'
import { Meters, NodeBadges, NodeButton } from './nodes.js'
import { Badge, DetailList, labelsOf, Title } from './parts.js'
import { Problems } from './problems.js'
import { Tasks } from './tasks.js'
import { Volumes } from './volumes.js'

export function NodePage({ node }: { node: NodeRow }) {
  const { tasks, events, problems, isOld } = useDashboard()
  const { id, name, state, why, address, labels, reserved } = node
  const isExplained = problems?.some(({ subject }) => subject === id)
  const reservations = [
    reserved.cpus > 0 && `${formatAmount(reserved.cpus)} cores`,
    reserved.memoryBytes > 0 && formatByteCount(reserved.memoryBytes),
  ]
  const details = {
    Why: !isExplained && why !== state && why,
    Address: address || 'outbound only',
    Host: node.facts.join(' · '),
    Reserved: reservations.filter(Boolean).join(' · '),
    Labels: labelsOf(labels),
  }
  return (
    <>
      <div class="panel stack">
        <Title kind="Node" name={name}>
          {state === 'ready' && !isOld && <Badge tone="ok">ready</Badge>}
          <NodeBadges node={node} />
          <span class="end">
            <NodeButton node={node} />
          </span>
        </Title>
        <DetailList facts={details} />
        <Meters node={node} />
      </div>
      <Problems about={[id]} here={id} />
      <Graphs of="node" path={id} cores={node.capacity.cpus} />
      <Tasks tasks={tasks.filter((task) => task.node === id)} of={{ kind: 'node', id }} />
      <Volumes where={({ nodeName }) => nodeName === name} />
      <RecentEvents events={eventsAbout(events, 'nodes', [name])} text={name} />
    </>
  )
}
