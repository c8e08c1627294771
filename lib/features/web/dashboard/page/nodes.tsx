/**
 * The dashboard's nodes: as cards with a tile for each task, and as a table on the overview. `isOld` means that the page's data
 * may be stale.
 */
import type { DashboardTaskRow, NodeRow } from '../protocol.js'
import { groupBy, nodeTone, tilesOf } from '../summary.js'
import { hrefOf } from './address.js'
import { ActionButton } from './confirm.js'
import { useDashboard } from './dashboard-state.js'
import { formatAmount, formatByteCount, formatCpu, formatShare } from './format.js'
import { Badge, Bar, colourOf, useShowMore } from './parts.js'

export function NodeCards({ nodes }: { nodes: readonly NodeRow[] }) {
  const [displayed, more] = useShowMore('nodes', nodes, 24)
  const byNode = groupBy(useDashboard().tasks, ({ node }) => node)
  return (
    <div>
      <div class="nodes">
        {displayed.map((node) => (
          <Card key={node.id} node={node} tasks={byNode.get(node.id) ?? []} />
        ))}
      </div>
      {more}
    </div>
  )
}

export function NodeTable({ nodes }: { nodes: readonly NodeRow[] }) {
  const { tasks, usage } = useDashboard()
  const hasUsage = nodes.some(({ id }) => usage.get(id)?.hostMemoryBytes !== undefined)
  const share = (label: string, { state }: NodeRow, used: number | undefined, total: number) => (
    <td data-label={label}>
      {state === 'ready' && used !== undefined && total > 0 && (
        <span class="replicas">
          <UsageBar used={used} total={total} /> {formatShare(used / total)}
        </span>
      )}
    </td>
  )
  return (
    <table>
      <thead>
        <tr>
          <th>Name</th>
          <th>Tasks</th>
          {hasUsage && <th>Host CPU</th>}
          {hasUsage && <th>Host memory</th>}
        </tr>
      </thead>
      <tbody>
        {nodes.map((node) => (
          <tr key={node.id}>
            <td class="name">
              <span class="row node-name">
                <a href={hrefOf('nodes', node.name)} title={node.name}>
                  {node.name}
                </a>{' '}
                <NodeBadges node={node} />
              </span>
            </td>
            <td data-label="Tasks">{tasks.filter((task) => task.node === node.id && task.isRunning).length}</td>
            {hasUsage && share('CPU', node, usage.get(node.id)?.hostCpus, node.capacity.cpus)}
            {hasUsage && share('Memory', node, usage.get(node.id)?.hostMemoryBytes, node.capacity.memoryBytes)}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function Card({ node, tasks }: { node: NodeRow; tasks: readonly DashboardTaskRow[] }) {
  const [tiles, more] = useShowMore(`tasks ${node.id}`, tilesOf(tasks), 24)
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
  const { cpus, memoryBytes, hostCpus, hostMemoryBytes = memoryBytes } = useDashboard().usage.get(id) ?? {}
  const meter = (label: string, used: number | undefined, total: number, text: (used: number) => string) =>
    used !== undefined &&
    total > 0 && (
      <>
        <span>{label}</span>
        <UsageBar used={used} total={total} />
        <span>{text(used)}</span>
      </>
    )
  const cores = `${formatAmount(capacity.cpus)} ${capacity.cpus === 1 ? 'core' : 'cores'}`
  if (state !== 'ready') return null
  return (
    <small class="meters">
      {hostCpus === undefined
        ? meter('CPU', cpus, capacity.cpus, formatCpu)
        : meter('Host CPU', hostCpus, capacity.cpus, (used) => `${formatShare(used / capacity.cpus)} of ${cores}`)}
      {meter(
        'Memory',
        hostMemoryBytes,
        capacity.memoryBytes,
        (used) => `${formatByteCount(used)} of ${formatByteCount(capacity.memoryBytes)}`,
      )}
    </small>
  )
}

function UsageBar({ used, total }: { used: number; total: number }) {
  return <Bar total={total} parts={{ [used > 0.9 * total ? 'warn' : 'busy']: used }} />
}
