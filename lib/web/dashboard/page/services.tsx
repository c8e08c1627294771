/** The services. The selected service also shows its tasks and its log. */
import { useEffect, useRef } from 'preact/hooks'
import type { NodeRow, ServiceRow, TaskRow } from '../protocol.js'
import { compareTones } from '../summary.js'
import { ActionButton, type Propose } from './confirm.js'
import { Logs } from './logs.js'
import { Badge, Bar, colourOf, Labels, Panel, useFirst } from './parts.js'

interface Shared {
  readonly nodes: readonly NodeRow[]
  readonly tasks: readonly TaskRow[]
  readonly selected: string | undefined
  readonly propose: Propose
  readonly select: (service: string | undefined) => void
}

type Service = ServiceRow & { readonly index: number }

export function Services({ services, ...shared }: Shared & { services: readonly Service[] }) {
  const [first, more] = useFirst(services, 20)
  const shown = services.filter(({ id }, at) => at < first.length || id === shared.selected)
  return (
    <Panel title="Services" tools={<small>Open a service for its tasks and logs</small>}>
      <ul>
        {shown.map((service) => (
          <Entry key={service.id} {...shared} service={service} />
        ))}
      </ul>
      {shown.length === 0 && <p class="muted">No services to show.</p>}
      {more}
    </Panel>
  )
}

function Entry({ service, nodes, tasks, selected, select, propose }: Shared & { service: Service }) {
  const { id: target, name, mode, desired, reached, rollout } = service
  const isOpen = selected === target
  const opener = useRef<HTMLButtonElement>(null)
  useEffect(() => {
    if (isOpen) opener.current?.focus()
  }, [isOpen])
  return (
    <li style={colourOf(service.index)}>
      <div class="row service">
        <button
          type="button"
          ref={opener}
          class="opener"
          aria-expanded={isOpen}
          onClick={() => select(isOpen ? undefined : target)}
        >
          {name}
        </button>
        <span class="state">
          <Badge tone={service.tone}>{service.state}</Badge>
        </span>
        {rollout ? (
          <Bar
            total={rollout.total}
            parts={{ busy: rollout.done, bad: rollout.failed, ok: Math.max(0, reached - rollout.done) }}
          />
        ) : (
          <Bar total={desired} parts={{ ok: reached }} />
        )}
        <span class="count">
          {reached} / {desired}
        </span>
        {propose && (
          <span class="row actions">
            {mode === 'replicated' && (
              <ActionButton propose={propose} name={name} action={{ verb: 'scale', target, replicas: desired }} />
            )}
            <ActionButton propose={propose} name={name} action={{ verb: 'restart', target }} />
            {service.version > 1 && <ActionButton propose={propose} name={name} action={{ verb: 'rollback', target }} />}
          </span>
        )}
      </div>
      <small class="row facts">
        <span>
          {mode} · version {service.version}
          {rollout && ` · ${rollout.done} of ${rollout.total} updated, ${rollout.failed} failed`}
          {service.why !== '' && ` · ${service.why}`}
        </span>
        <Labels labels={isOpen ? service.labels : service.labels.slice(0, 6)} />
      </small>
      {isOpen && (
        <div class="detail">
          <code>{service.runs}</code>
          <Tasks nodes={nodes} tasks={tasks.filter((task) => task.service === target)} />
          <Logs service={target} />
        </div>
      )}
    </li>
  )
}

function Tasks({ nodes, tasks }: Pick<Shared, 'nodes' | 'tasks'>) {
  const [shown, more] = useFirst(
    [...tasks].sort((a, b) => compareTones(a.tone, b.tone) || a.slot - b.slot),
    6,
  )
  const names = new Map(nodes.map(({ id, name }) => [id, name]))
  return (
    <div class="tasks">
      {shown.map(({ id, serviceName, slot, tone, state, node, version, why }) => (
        <div key={id} class="row">
          {serviceName}.{slot}
          <Badge tone={tone}>{state}</Badge>
          <small>{[names.get(node ?? ''), `version ${version}`, why].filter(Boolean).join(' · ')}</small>
        </div>
      ))}
      {more}
    </div>
  )
}
