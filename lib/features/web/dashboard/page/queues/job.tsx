/** The dashboard's detail panel for one job of a queue, with its data, result, errors and actions. */
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { JobDetails, JobLinks, JobRow } from '../../protocol.js'
import { hrefOf, queryOf } from '../address.js'
import { ActionButton } from '../confirm.js'
import { useDashboard } from '../dashboard-state.js'
import { Badge, Bar, DetailList, ErrorNotice, Panel, Time } from '../parts.js'
import { isRestoringScroll, useDisclosure } from '../place.js'
import { useRead } from '../use-cluster.js'
import { jobStateStyles } from './states.js'

/** The polling interval. Each response includes the job's data. */
const everyMs = 4_000

export function JobButtons({ queue, job: { id, state } }: { queue: string; job: JobRow }) {
  if (!useDashboard().identity.mayOperate || state === 'completed' || state === 'cancelled') return null
  return (
    <>
      {state === 'delayed' && <ActionButton name={id} action={{ verb: 'promoteJob', target: queue, id }} />}{' '}
      <ActionButton name={id} action={{ verb: state === 'dead' ? 'retryJob' : 'cancelJob', target: queue, id }} />
    </>
  )
}

export function Progress({ text, percent }: NonNullable<JobRow['progress']>) {
  if (percent === undefined) return <code>{text}</code>
  return (
    <span class="row percent">
      <Bar total={100} parts={{ ok: percent }} /> {text}
    </span>
  )
}

export function Job({ queue, id, backHref }: { queue: string; id: string; backHref: string }) {
  const { answer, fault } = useRead('job', encodeURIComponent(queue) + queryOf({ id }), {
    everyMs,
    revision: useDashboard().revision,
  })
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => heading.current?.focus({ preventScroll: isRestoringScroll() }), [])
  const job = answer?.job
  return (
    <Panel title="Job" tools={<a href={backHref}>Close</a>}>
      <div class="stack job">
        <div class="row">
          <h3 ref={heading} tabIndex={-1}>
            {id}
          </h3>
          {job && <Badge tone={jobStateStyles[job.state].tone}>{job.state}</Badge>}
          <span class="end">{job && <JobButtons queue={queue} job={job} />}</span>
        </div>
        <ErrorNotice text={fault} />
        {job && <Details queue={queue} job={job} />}
        {answer && !job && <p class="muted">This queue has no job with this id. Finished jobs are removed after a while.</p>}
      </div>
    </Panel>
  )
}

function Details({ queue, job }: { queue: string; job: JobDetails }) {
  const { state, atMs, addedAtMs, attempts, attemptsMax, priority, group, node, data, result, errors, progress, logs } = job
  const details = {
    Added: <Time atMs={addedAtMs} />,
    [jobStateStyles[state].time]: <Time atMs={atMs} />,
    Attempts: `${attempts} (attemptsMax is ${attemptsMax})`,
    Priority: priority,
    Group: group,
    'Waits for': job.dependencies && <Links from={queue} links={job.dependencies} />,
    'Needed by': job.dependents && <Links from={queue} links={job.dependents} />,
    Worker: node,
    Progress: progress && <Progress {...progress} />,
    Logs: (logs.length > 0 || attempts > 0) && (
      <>
        {logs.length > 0 && <Block text={logs.join('\n')} />}
        <small>{logs.length > 0 ? 'Lines' : 'None. Any lines'} from before the last change of leader are lost.</small>
      </>
    ),
    Data: <Block text={data} />,
    Result: result && <Block text={result} />,
  }
  return (
    <>
      <DetailList facts={details} />
      {errors.map((error, at) => (
        <Attempt key={`${error.attempt} ${error.reason}`} job={job.id} error={error} isLatest={at === 0} />
      ))}
    </>
  )
}

function Attempt({ job, error, isLatest }: { job: string; error: JobDetails['errors'][number]; isLatest: boolean }) {
  const { attempt, atMs, node, reason, message, stack } = error
  return (
    <details {...useDisclosure(`attempt ${attempt} ${reason} ${job}`, isLatest)}>
      <summary>
        <b>Attempt {attempt}</b> <Badge tone="bad">{reason}</Badge> <small>on {node}</small> <Time atMs={atMs} />
      </summary>
      <p>{message}</p>
      {stack && <Block text={stack} />}
    </details>
  )
}

/** @param from The id of a queue in the same namespace. */
function Links({ from, links: { total, items } }: { from: string; links: JobLinks }) {
  const namespace = from.slice(0, from.indexOf('/'))
  return (
    <>
      {items.map(({ queue, id, state }) => (
        <div key={`${queue}\n${id}`}>
          <Badge tone={jobStateStyles[state].tone}>{state}</Badge>{' '}
          <a href={hrefOf('queues', `${namespace}/${queue}`, { state, job: id })}>{id}</a> <small>in {queue}</small>
        </div>
      ))}
      {total > items.length && <small>and {total - items.length} more</small>}
    </>
  )
}

function Block({ text }: { text: string }) {
  // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the text
  return <pre tabIndex={0}>{text}</pre>
}
