/** The dashboard's paginated table of a queue's schedules, which add jobs at set times. */
import type { QueueRow } from '../../protocol.js'
import { hrefOf, queryOf } from '../address.js'
import { useDashboard } from '../dashboard-state.js'
import { Badge, ErrorNotice, Panel, Time } from '../parts.js'
import { useKept } from '../place.js'
import { useRead } from '../use-cluster.js'
import { Pager } from './pager.js'

const everyMs = 4_000

export function Schedules({ queue }: { queue: QueueRow }) {
  const [cursors, setCursors] = useKept<readonly string[]>('schedules', [])
  const after = cursors.at(-1)
  const { revision } = useDashboard()
  const { answer, fault } = useRead('schedules', encodeURIComponent(queue.id) + queryOf({ after }), { everyMs, revision })
  return (
    <Panel title="Schedules">
      <ErrorNotice text={fault} />
      <table class="schedules">
        <thead>
          <tr>
            <th>Schedule</th>
            <th>Timing</th>
            <th>Next job</th>
            <th class="figure">Jobs added</th>
            <th class="figure">Skipped</th>
          </tr>
        </thead>
        <tbody>
          {answer?.rows.map(({ id, timing, nextAtMs, isDelayed, runs, skipped, lastJob }) => (
            <tr key={id}>
              <td class="name">
                {id} {lastJob && <a href={hrefOf('queues', queue.id, { job: lastJob })}>last job</a>}
              </td>
              <td>{timing}</td>
              <td data-label="Next job">
                {nextAtMs === undefined ? 'finished' : <Time atMs={nextAtMs} />} {isDelayed && <Badge tone="warn">delayed</Badge>}
              </td>
              <td class="figure" data-label="Jobs added">
                {runs}
              </td>
              <td class="figure" data-label="Skipped">
                {skipped}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <Pager cursors={cursors} setCursors={setCursors} shown={answer} total={queue.schedules} order="by id" />
    </Panel>
  )
}
