import type { ComponentChildren } from 'preact'
import { splitAdvice } from '../advice.js'
import type { ProblemRow } from '../protocol.js'
import { hrefOf } from './address.js'
import { useDashboard } from './dashboard-state.js'
import { LastLines } from './logs/logs.js'
import { Age, Panel, useShowMore } from './parts.js'
import { kept, useDisclosure } from './place.js'

/**
 * The dashboard's list of built-in alerts, from `cluster.problems()`.
 * @param about Shows only the alerts about these ids, and hides an empty list.
 * @param here The id of the current page's service, node or queue, which is not linked.
 */
export function Problems({ about, here }: { about?: readonly string[]; here?: string }) {
  const { problems, services, nodes, queues, isOld } = useDashboard()
  const chosen = (problems ?? []).filter((problem) => about === undefined || problem.about.some((id) => about.includes(id)))
  const [displayed, more] = useShowMore(
    'problems',
    chosen.sort((a, b) => a.rank - b.rank),
    3,
    ({ id }) => kept(`problem ${id}`) === true,
  )
  const linkTo = (id: string | undefined) => {
    if (id === here) return undefined
    const queue = queues?.find((row) => row.id === id)
    if (queue) return <a href={hrefOf('queues', queue.id)}>Queue {queue.name}</a>
    const [service, node] = [services, nodes].map((rows) => rows.find((row) => row.id === id))
    if (service) return <a href={hrefOf('services', service.name)}>Service {service.name}</a>
    return node && <a href={hrefOf('nodes', node.name)}>Node {node.name}</a>
  }
  if (displayed.length === 0 && about !== undefined) return null
  if (displayed.length === 0) {
    // `isOld` means that the page's data may be stale.
    const isKnown = problems !== undefined && !isOld
    // An alert for a missing task is raised only after a few seconds. Meanwhile, do not claim that all is well while a service
    // shows as failing.
    const isWell = isKnown && !services.some(({ tone }) => tone === 'bad')
    const doubt = isKnown ? 'No persistent problems so far.' : 'The cluster’s current health is unknown.'
    return (
      <p class={`problems notice ${isWell ? 'ok' : 'off'}`}>
        <b>{isWell ? 'Nothing is wrong.' : doubt}</b>
      </p>
    )
  }
  return (
    <div class="problems">
      <Panel title={chosen.every(({ tone }) => tone === 'off') ? 'Notes' : 'Needs attention'}>
        {displayed.map((problem) => (
          <Problem key={problem.id} problem={problem} isOpenAtFirst={here !== undefined} link={linkTo(problem.subject)} />
        ))}
        {more}
      </Panel>
    </div>
  )
}

interface ProblemProps {
  readonly problem: ProblemRow
  readonly isOpenAtFirst: boolean
  readonly link: ComponentChildren
}

/** One line, which expands. A crashed task's log is read only then. */
function Problem({ problem, isOpenAtFirst, link }: ProblemProps) {
  const { id, tone, title, detail, remedy, sinceMs, isOld, crash, unknown } = problem
  const { open: isOpen, onToggle } = useDisclosure(`problem ${id}`, isOpenAtFirst)
  return (
    <details class={`problem ${isOld ? 'off' : tone}`} open={isOpen} onToggle={onToggle}>
      <summary>
        <span class="headline">
          <b>{title}</b> {!isOpen && detail}
        </span>
        <small>
          {isOld && 'may be resolved · '}
          {sinceMs !== undefined && <Age sinceMs={sinceMs} />}
        </small>
      </summary>
      {isOpen && (
        <div>
          {detail}
          {unknown && <span>Current status unknown: {unknown}</span>}
          {crash && <LastLines task={crash} />}
          <small>{splitAdvice(remedy).map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))}</small>
          <div class="row">
            {link}
            <LogLinks problem={problem} />
          </div>
        </div>
      )}
    </details>
  )
}

/** Links to the logs of the task that crashed, and to those of each affected service at the time when the problem began. */
function LogLinks({ problem }: { problem: ProblemRow }) {
  const { about, crash, sinceMs } = problem
  const { services } = useDashboard()
  // `crash` is the id of a task, in the form `SERVICE.REPLICA.ATTEMPT`.
  const [crashed, slot, attempt] = crash?.split('.') ?? []
  const [displayed, more] = useShowMore(
    `logs ${problem.id}`,
    services.filter(({ id }) => id === crashed || about.includes(id)),
    4,
  )
  const at = sinceMs && new Date(sinceMs).toISOString()
  return (
    <>
      {displayed.map(({ id, name }) => (
        <a key={id} href={hrefOf('logs', name, id === crashed ? { task: `${slot}.${attempt}` } : { at })}>
          Logs of {id === crashed ? `${name}.${slot}` : name}
        </a>
      ))}
      {more}
    </>
  )
}
