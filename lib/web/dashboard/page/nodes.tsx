/** The nodes: as cards with a tile for each task, and as a list of members. */
import { useState } from 'preact/hooks'
import type { Amounts, NodeRow, ServiceRow, TaskRow } from '../protocol.js'
import { groupBy, nodeTone, tilesOf } from '../summary.js'
import { ActionButton, type Propose } from './confirm.js'
import { Badge, Bar, bytes, colourOf, Labels, Panel, percent, useFirst } from './parts.js'

interface Shared {
  readonly services: ReadonlyMap<string, ServiceRow & { readonly index: number }>
  readonly leader: string | undefined
  readonly tasks: readonly TaskRow[]
  readonly propose: Propose
  readonly select: (service: string) => void
}

export function Nodes({ nodes, tasks, ...shared }: Shared & { nodes: readonly NodeRow[] }) {
  const [resource, setResource] = useState<keyof Amounts>('memoryBytes')
  const [shown, more] = useFirst(nodes, 12)
  const byNode = groupBy(tasks, ({ node }) => node)
  const tools = (
    <label class="muted">
      Tile width{' '}
      <select onChange={({ currentTarget }) => setResource(currentTarget.value as keyof Amounts)}>
        <option value="memoryBytes">reserved memory</option>
        <option value="cpus">reserved CPU</option>
      </select>
    </label>
  )
  return (
    <Panel title="Nodes" tools={tools}>
      <div class="nodes">
        {shown.map((node) => (
          <Card key={node.id} {...shared} node={node} tasks={byNode.get(node.id) ?? []} resource={resource} />
        ))}
      </div>
      {more}
    </Panel>
  )
}

/** A node's whole capacity fills this many rows of tiles. */
const tileRows = 4

function Card({ node, tasks, resource, services, leader, propose, select }: Shared & { node: NodeRow; resource: keyof Amounts }) {
  const { id, name, state, availability, capacity, reserved } = node
  const [tiles, more] = useFirst(tilesOf(tasks), 24)
  return (
    <article class={`node ${state}`} aria-label={name}>
      <div class="row">
        <h3>{name}</h3>
        {name === leader ? <Badge tone="busy">★ leader</Badge> : <small>{node.role}</small>}
        {state !== 'ready' && <Badge tone={nodeTone(node)}>{state}</Badge>}
        {availability !== 'active' && <Badge tone="warn">{availability}</Badge>}
        <span class="end">
          <ActionButton
            propose={propose}
            name={name}
            action={{ verb: availability === 'active' ? 'drain' : 'activate', target: id }}
          />
        </span>
      </div>
      <div class="tiles">
        {tiles.map(({ task, count }) => {
          const service = services.get(task.service)
          const share = percent(tileRows * count * (service?.reserve[resource] ?? 0), capacity[resource])
          return (
            <button
              type="button"
              key={task.id}
              class={`tile ${task.tone}`}
              style={{ ...colourOf(service?.index ?? 0), minWidth: share }}
              title={`${task.state} ${task.why}`}
              onClick={() => select(task.service)}
            >
              {task.serviceName}
              {count === 1 ? `.${task.slot}` : ` × ${count}`}
              {task.tone !== 'ok' && ` · ${task.state}`}
            </button>
          )
        })}
        {tiles.length === 0 && <small>No tasks</small>}
        {more}
      </div>
      <small class="meters" title="Reserved, of the node's capacity">
        <span>CPU</span>
        <Bar total={capacity.cpus} parts={{ busy: reserved.cpus }} />
        <span>
          {Number(reserved.cpus.toFixed(2))} / {capacity.cpus}
        </span>
        <span>Memory</span>
        <Bar total={capacity.memoryBytes} parts={{ busy: reserved.memoryBytes }} />
        <span>
          {bytes(reserved.memoryBytes)} / {bytes(capacity.memoryBytes)}
        </span>
      </small>
    </article>
  )
}

export function Members({ nodes, leader }: { nodes: readonly NodeRow[]; leader: string | undefined }) {
  const [shown, more] = useFirst(nodes, 8)
  return (
    <Panel title="Managers and members">
      <ul>
        {shown.map((node) => (
          <li key={node.id}>
            <div class="row">
              <b>{node.name}</b>
              <small>
                {node.name === leader ? '★ leader' : node.role} · {node.address || 'dials out'}
              </small>
              <span class="end">
                <Badge tone={nodeTone(node)}>{node.state}</Badge>
              </span>
            </div>
            <small class="row">
              {node.load && (
                <span>
                  CPU {Math.round(node.load.cpu * 100)}% · {bytes(node.load.memoryFreeBytes)} free · lag{' '}
                  {Math.round(node.load.lagMs)} ms
                </span>
              )}
              {node.why !== node.state && node.why}
              <Labels labels={node.labels} />
            </small>
          </li>
        ))}
      </ul>
      {more}
    </Panel>
  )
}
