import type { QueueRow } from '../../protocol.js'
import { hrefOf } from '../address.js'
import { formatNumber, formatRate, formatTimeSpan } from '../format.js'
import { Badge, colourOf, useShowMore } from '../parts.js'

const columns: Readonly<Record<string, (queue: QueueRow) => string | undefined | false>> = {
  Waiting: ({ counts }) => formatNumber(counts.waiting),
  Delayed: ({ counts }) => formatNumber(counts.delayed),
  Blocked: ({ counts }) => formatNumber(counts.blocked),
  Active: ({ counts }) => formatNumber(counts.active),
  Dead: ({ counts }) => formatNumber(counts.dead),
  Throughput: ({ throughput }) => throughput && formatRate(throughput.completed),
  'Longest wait': ({ counts, oldestWaitingMs, oldestBlockedMs }) =>
    (counts.waiting > 0 || oldestBlockedMs > 0) && formatTimeSpan(Math.max(oldestWaitingMs, oldestBlockedMs)),
  Workers: ({ workers }) => workers?.toString(),
}

/** The dashboard's table of job queues. Those with a warning or with dead-letter jobs come first. */
export function QueueTable({ queues }: { queues: readonly QueueRow[] }) {
  const troubleOf = ({ tone, counts }: QueueRow): number => Number(tone === 'warn' || counts.dead > 0)
  const [displayed, more] = useShowMore(
    'queues',
    [...queues].sort((a, b) => troubleOf(b) - troubleOf(a) || a.name.localeCompare(b.name)),
    50,
  )
  return (
    <div>
      <table>
        <thead>
          <tr>
            <th>Name</th>
            <th>State</th>
            {Object.keys(columns).map((label) => (
              <th key={label} class="figure">
                {label}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {displayed.map((queue) => (
            <tr key={queue.id} style={colourOf(queue.name)}>
              <td class="name">
                <a class="opener" href={hrefOf('queues', queue.id)}>
                  {queue.name}
                </a>
              </td>
              <td>
                <Badge tone={queue.tone}>{queue.state}</Badge>
              </td>
              {Object.entries(columns).map(([label, text]) => (
                <td key={label} class={label === 'Dead' && queue.counts.dead > 0 ? 'figure stderr' : 'figure'} data-label={label}>
                  {text(queue)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {more}
    </div>
  )
}
