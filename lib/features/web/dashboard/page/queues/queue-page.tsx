/**
 * The dashboard's page for one job queue: its counts by state, jobs and schedules, and throughput graphs that are sampled in the
 * browser.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { JobState, QueueRow, Throughput } from '../../protocol.js'
import { hrefOf } from '../address.js'
import { useDashboard } from '../dashboard-state.js'
import { formatNumber, formatRate, formatTimeSpan } from '../format.js'
import { Graph } from '../graphs.js'
import { Badge, DetailList, Panel, Title } from '../parts.js'
import { keepSoon, kept } from '../place.js'
import { Problems } from '../problems.js'
import { Job } from './job.js'
import { Jobs } from './jobs.js'
import { Schedules } from './schedules.js'
import { displayedJobStates, jobStateStyles } from './states.js'

const stepMs = 1_000
/** The graphs span at least this time, so that their axes show two full minutes. */
const spanMsMin = 120_000
const pointsMax = 3_600
const graphs = [
  { name: 'added', label: 'Added', text: formatRate },
  { name: 'completed', label: 'Completed', text: formatRate },
  { name: 'failed', label: 'Failed attempts', text: formatRate },
] as const

export function QueuePage({ queue, query }: { queue: QueueRow; query: string }) {
  const { mayReadJobs } = useDashboard().identity
  const { id, name, counts, workers, oldestWaitingMs, oldestBlockedMs } = queue
  const fields = new URLSearchParams(query)
  // Chosen once, so that the list does not switch while somebody reads it.
  const firstState =
    kept<JobState>('state') ?? (['dead', ...displayedJobStates] as const).find((each) => counts[each] > 0) ?? 'waiting'
  keepSoon('state', firstState)
  const state = displayedJobStates.find((each) => each === fields.get('state')) ?? firstState
  const job = fields.get('job') || undefined
  const backlog = counts.waiting > 0 && `the oldest job has waited ${formatTimeSpan(oldestWaitingMs)}`
  return (
    <>
      <div class="panel stack">
        <Title kind="Queue" name={name}>
          <Badge tone={queue.tone}>{queue.state}</Badge>
        </Title>
        <DetailList
          facts={{
            Workers: workers?.toString() ?? 'unknown',
            Backlog: backlog || 'none',
            Groups: oldestBlockedMs > 0 && `the oldest job has been blocked for ${formatTimeSpan(oldestBlockedMs)}`,
            Schedules: queue.schedules > 0 && formatNumber(queue.schedules),
          }}
        />
      </div>
      <Problems about={[id]} here={id} />
      <nav class="figures states" aria-label="Job states">
        {displayedJobStates.map((each) => (
          <a
            key={each}
            class={`panel ${counts[each] > 0 ? jobStateStyles[each].tone : 'off'}`}
            href={hrefOf('queues', id, { state: each })}
            aria-current={each === state}
          >
            <h2>{each}</h2>
            <strong>{formatNumber(counts[each])}</strong>
          </a>
        ))}
      </nav>
      {mayReadJobs ? (
        <div class={job === undefined ? 'stack' : 'stack with-job'}>
          {job !== undefined && <Job key={`job ${job}`} queue={id} id={job} backHref={hrefOf('queues', id, { state })} />}
          <Jobs key={state} queue={queue} state={state} chosen={job} />
        </div>
      ) : (
        <p class="notice off">
          Jobs can hold private data. To see them, use an operator’s link, or a key with the role coordinator, deployer or admin.
        </p>
      )}
      <Rates throughput={queue.throughput} />
      {mayReadJobs && queue.schedules > 0 && <Schedules queue={queue} />}
    </>
  )
}

function Rates({ throughput }: { throughput: Throughput | undefined }) {
  const { isOld } = useDashboard()
  const latest = useRef(throughput)
  // While the page's data may be stale (`isOld`), leave a gap in the graphs.
  latest.current = isOld ? undefined : throughput
  const sample = () => ({ atMs: Date.now(), ...latest.current })
  const [samples, setSamples] = useState([sample()])
  useEffect(() => {
    const timer = setInterval(() => setSamples((was) => [...was.slice(1 - pointsMax), sample()]), stepMs)
    return () => clearInterval(timer)
  }, [])
  const startMs = Date.now() - spanMsMin
  const points = samples.every(({ atMs }) => atMs > startMs) ? [{ atMs: startMs }, ...samples] : samples
  return (
    <Panel title="Throughput" tools={<small>since this page was opened</small>}>
      <div class="graphs">
        {graphs.map((column) => (
          <Graph key={column.name} column={column} names={[column.name]} points={points} period="since this page was opened" />
        ))}
      </div>
    </Panel>
  )
}
