/**
 * The dashboard's table of a queue's jobs in one state. It paginates by cursor, so that each page costs the same however long the
 * queue is.
 */
import { useRef } from 'preact/hooks'
import type { JobState, QueueRow } from '../../protocol.js'
import { hrefOf, queryOf } from '../address.js'
import { ActionButton } from '../confirm.js'
import { useDashboard } from '../dashboard-state.js'
import { ErrorNotice, Panel, Time } from '../parts.js'
import { useKept } from '../place.js'
import { useRead } from '../use-cluster.js'
import { JobButtons, Progress } from './job.js'
import { Pager } from './pager.js'
import { jobStateStyles } from './states.js'

const everyMs = 2_000

export function Jobs({ queue, state, chosen }: { queue: QueueRow; state: JobState; chosen: string | undefined }) {
  const { identity, revision } = useDashboard()
  const [cursors, setCursors] = useKept<readonly string[]>(`${state} jobs`, [])
  const search = useRef<HTMLInputElement>(null)
  const after = cursors.at(-1)
  const { answer, fault } = useRead('jobs', encodeURIComponent(queue.id) + queryOf({ state, after }), { everyMs, revision })
  const rows = answer?.rows ?? []
  const hasProgress = rows.some(({ progress }) => progress)
  const hrefTo = (job: string | undefined): string => hrefOf('queues', queue.id, { state, job })
  const find = (event: Event): void => {
    event.preventDefault()
    location.hash = hrefTo(search.current?.value)
  }
  const tools = (
    <form class="row" onSubmit={find}>
      {identity.mayOperate && state === 'dead' && queue.counts.dead > 0 && (
        <ActionButton name={`dead jobs of ${queue.name}`} action={{ verb: 'retryAll', target: queue.id }} />
      )}
      <input ref={search} type="search" aria-label="Job id" placeholder="Find a job by id" />
    </form>
  )
  return (
    <Panel title={`${state} jobs`} tools={tools}>
      <ErrorNotice text={fault} />
      {rows.length > 0 ? (
        <table class="jobs">
          <thead>
            <tr>
              <th>Job</th>
              <th>{jobStateStyles[state].time}</th>
              <th class="figure">Attempts</th>
              {hasProgress && <th>Progress</th>}
              <th colSpan={2}>{rows.some(({ error }) => error) && 'Last error'}</th>
            </tr>
          </thead>
          <tbody>
            {rows.map((job) => (
              <tr key={job.id} aria-current={job.id === chosen}>
                <td class="name">
                  <a href={hrefTo(job.id)}>{job.id}</a> {job.group && <span class="label">{job.group}</span>}{' '}
                  {job.state !== state && <small>stopping</small>}
                </td>
                <td>
                  <Time atMs={job.atMs} />
                </td>
                <td class="figure" data-label="Attempts">
                  {job.attempts}
                </td>
                {hasProgress && <td class="progress">{job.progress && <Progress {...job.progress} />}</td>}
                <td class="last-error">{job.error}</td>
                <td class="figure">
                  <JobButtons queue={queue.id} job={job} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      ) : (
        !fault && <p class="muted">{answer ? `No ${after ? 'further ' : ''}${state} jobs.` : 'Loading the jobs…'}</p>
      )}
      <Pager cursors={cursors} setCursors={setCursors} shown={answer} total={queue.counts[state]} order="earliest first" />
    </Panel>
  )
}
