/** The dashboard's table of volumes, with their latest snapshots and backups. */
import type { VolumeRow } from '../protocol.js'
import { Badge, Panel, Time, useShowMore } from './parts.js'
import { useRead } from './use-cluster.js'

/** Polled rarely, because each request queries every node's Docker engine. */
const volumesEveryMs = 30_000

export function Volumes({ where }: { where: (volume: VolumeRow) => boolean }) {
  const { answer = [] } = useRead('volumes', 'all', { everyMs: volumesEveryMs })
  const [displayed, more] = useShowMore('volumes', answer.filter(where), 10)
  if (displayed.length === 0) return null
  return (
    <Panel title="Volumes">
      <table>
        <thead>
          <tr>
            <th>Volume</th>
            <th>Node</th>
            <th>Size</th>
            <th>Newest snapshot</th>
            <th>Newest backup</th>
          </tr>
        </thead>
        <tbody>
          {displayed.map(({ name, nodeName, size, copiedAtMs, backedUpAtMs, isCopyOverdue }) => (
            <tr key={name}>
              <td class="name">{name}</td>
              <td class="name" data-label="Node">
                {nodeName}
              </td>
              <td data-label="Size">{size}</td>
              <td data-label="Snapshot">
                {copiedAtMs === undefined ? 'none' : <Time atMs={copiedAtMs} />}{' '}
                {isCopyOverdue && <Badge tone="warn">overdue</Badge>}
              </td>
              <td data-label="Backup">{backedUpAtMs === undefined ? 'none' : <Time atMs={backedUpAtMs} />}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {more}
    </Panel>
  )
}
