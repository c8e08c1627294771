/** The dashboard's node cards, each with its usage and a tile for each task. `isOld` means that the page's data may be stale. */
import type { DashboardTaskRow, NodeRow } from '../protocol.js'
import { groupBy, nodeTone, tilesOf } from '../summary.js'
import { hrefOf } from './address.js'
import { ActionButton } from './confirm.js'
import { useDashboard } from './dashboard-state.js'
import { formatByteCount } from './format.js'
import { Badge, Bar, colourOf, Panel, useShowMore } from './parts.js'

export function Nodes({ nodes, tasks }: { nodes: readonly NodeRow[]; tasks: readonly DashboardTaskRow[] }) {
  const [displayed, more] = useShowMore(nodes, 12)
  const byNode = groupBy(tasks, ({ node }) => node)
  return (
    <Panel title="Nodes">
      <div class="nodes">
        {displayed.map((node) => (
          <Card key={node.id} node={node} tasks={byNode.get(node.id) ?? []} />
        ))}
      </div>
      {more}
    </Panel>
  )
}

function Card({ node, tasks }: { node: NodeRow; tasks: readonly DashboardTaskRow[] }) {
  const [tiles, more] = useShowMore(tilesOf(tasks), 24)
  return (
    <article class={`node ${node.state === 'ready' ? '' : 'silent'}`} aria-label={node.name}>
      <div class="row">
        <h3>
          <a href={hrefOf('nodes', node.name)}>{node.name}</a>
        </h3>
        <NodeBadges node={node} />
        <span class="end">
          <NodeButton node={node} />
        </span>
      </div>
      <div class="tiles">
        {tiles.map(({ task, count }) => (
          <a
            key={task.id}
            class={`tile ${task.tone}`}
            style={colourOf(task.serviceName)}
            title={`${task.state} ${task.why}`}
            href={hrefOf('services', task.serviceName)}
          >
            {task.serviceName}
            {count === 1 ? `.${task.slot}` : ` × ${count}`}
            {task.tone !== 'ok' && ` · ${task.state}`}
          </a>
        ))}
        {tiles.length === 0 && <small>No tasks</small>}
        {more}
      </div>
      <Meters node={node} />
    </article>
  )
}

export function NodeBadges({ node }: { node: NodeRow }) {
  const { leader, isOld } = useDashboard()
  const { name, role, state, availability, hasDriverTrouble } = node
  return (
    <>
      {name === leader && state === 'ready' && !isOld ? <Badge tone="busy">★ leader</Badge> : <small>{role}</small>}
      {state !== 'ready' && <Badge tone={nodeTone(node)}>{state}</Badge>}
      {state === 'ready' && isOld && <Badge tone="off">not confirmed</Badge>}
      {state === 'ready' && hasDriverTrouble && <Badge tone="warn">impaired</Badge>}
      {availability !== 'active' && <Badge tone="warn">{availability}</Badge>}
    </>
  )
}

export function NodeButton({ node: { id, name, availability } }: { node: NodeRow }) {
  const { mayDrain } = useDashboard().identity
  return mayDrain ? (
    <ActionButton name={name} action={{ verb: availability === 'active' ? 'drain' : 'activate', target: id }} />
  ) : null
}

/**
 * CPU and memory bars for the whole host, or for the session's own tasks if it may see only those. A metric without a value is
 * omitted.
 */
export function Meters({ node: { id, capacity, state } }: { node: NodeRow }) {
  const { cpus, memoryBytes, hostCpus = cpus, hostMemoryBytes = memoryBytes } = useDashboard().usage.get(id) ?? {}
  const meter = (label: string, used: number | undefined, total: number, text: (used: number) => string) =>
    used !== undefined &&
    total > 0 && (
      <>
        <span>{label}</span>
        <Bar total={total} parts={{ [used > 0.9 * total ? 'warn' : 'busy']: used }} />
        <span>{text(used)}</span>
      </>
    )
  if (state !== 'ready') return null
  return (
    <small class="meters">
      {meter('CPU', hostCpus, capacity.cpus, (used) => `${used.toFixed(1)} of ${capacity.cpus} cores`)}
      {meter(
        'Memory',
        hostMemoryBytes,
        capacity.memoryBytes,
        (used) => `${formatByteCount(used)} of ${formatByteCount(capacity.memoryBytes)}`,
      )}
    </small>
  )
}
