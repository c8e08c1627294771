/** The top of the page: the main figures, and what is wrong. */
import type { Tone } from '../protocol.js'
import { problemsOf } from '../summary.js'
import { Panel, useFirst } from './parts.js'
import type { ClusterState } from './use-cluster.js'

/** Why the page may show old data, if it may. */
export function whyStale({ lost, faults: [fault] = [], status: [status] = [] }: ClusterState): string | undefined {
  if (lost) return 'The dashboard’s server does not answer. Reconnecting.'
  if (fault) return `Cannot read the ${fault.id}: ${fault.why}.`
  if (status === undefined || status.leader !== undefined) return undefined
  const next = status.reachable > status.voters / 2 ? 'An election is under way.' : 'Bring a majority back.'
  return `No leader: ${status.via} reaches ${status.reachable} of ${status.voters} managers. ${next}`
}

export function Figures({ status: [status] = [], nodes = [], services = [], tasks = [] }: ClusterState) {
  if (status === undefined) return null
  const { leader, term, via, reachable, voters, mayLose } = status
  const wanted = tasks.filter(({ tone }) => tone !== 'off')
  const quorum = reachable > voters / 2 ? `reachable, may lose ${mayLose}` : 'reachable, no quorum'
  return (
    <div class="figures">
      <Figure name="Leader" tone={leader ? 'ok' : 'bad'} value={leader ?? 'none'} note={`term ${term}, seen from ${via}`} />
      <Figure name="Managers" {...share(reachable, voters)} note={quorum} />
      <Figure name="Nodes" {...share(nodes.filter(({ state }) => state === 'ready').length, nodes.length)} note="ready" />
      <Figure
        name="Services"
        {...share(services.filter(({ tone }) => tone !== 'bad' && tone !== 'warn').length, services.length)}
        note="healthy"
      />
      <Figure name="Tasks" {...share(wanted.filter(({ tone }) => tone === 'ok').length, wanted.length)} note="running steadily" />
    </div>
  )
}

function share(good: number, all: number): { tone: Tone; value: string } {
  return { tone: good === all ? 'ok' : 'warn', value: `${good} / ${all}` }
}

function Figure({ name, tone, value, note }: { name: string; tone: Tone; value: string; note: string }) {
  return (
    <div class={`panel ${tone}`}>
      <h2>{name}</h2>
      <strong id={name.toLowerCase()}>{value}</strong>
      <small>{note}</small>
    </div>
  )
}

export function Problems({
  nodes = [],
  services = [],
  tasks = [],
  select,
}: ClusterState & { select: (service: string) => void }) {
  const [shown, more] = useFirst(problemsOf(nodes, services, tasks), 5)
  return (
    <Panel title="Needs attention">
      {shown.map(({ tone, title, why, service }) => (
        <p key={title + why} class={`notice ${tone}`}>
          {service ? (
            <button type="button" onClick={() => select(service)}>
              {title}
            </button>
          ) : (
            <b>{title}</b>
          )}
          {why}
        </p>
      ))}
      {shown.length === 0 && <p class="muted">No known failures, and nothing is stuck.</p>}
      {more}
    </Panel>
  )
}
