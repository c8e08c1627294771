/** The dashboard's pages that list all services, nodes and queues, each with a filter. */
import type { QueueRow } from '../protocol.js'
import { useQuery } from './address.js'
import { useDashboard } from './dashboard-state.js'
import { NodeCards } from './nodes.js'
import { FilterInput, Title } from './parts.js'
import { QueueTable } from './queues/queues.js'
import { NoServices, ServiceTable } from './services.js'
import { Volumes } from './volumes.js'

export function ServicesPage({ query }: { query: string }) {
  const { services } = useDashboard()
  const { matches, input } = useFilter(query, 'Filter by name, state or label')
  const found = services.filter(({ name, stack = '', state, labels }) => matches(name, stack, state, ...labels))
  return (
    <section class="panel stack" aria-label="Services">
      <Title name="Services">{services.length > 0 && input}</Title>
      {services.length === 0 && <NoServices />}
      {services.length > 0 && found.length === 0 && <p class="muted">No service matches the filter.</p>}
      {found.length > 0 && <ServiceTable rows={found} count={50} showsStacks />}
    </section>
  )
}

/** A service's name finds the nodes that run it. */
export function NodesPage({ query }: { query: string }) {
  const { nodes, tasks } = useDashboard()
  const { matches, input } = useFilter(query, 'Filter by name, label or service')
  const hosts = new Set(tasks.filter(({ serviceName }) => matches(serviceName)).map(({ node }) => node))
  const found = nodes.filter(({ id, name, role, state, labels }) => hosts.has(id) || matches(name, role, state, ...labels))
  return (
    <>
      <section class="panel stack" aria-label="Nodes">
        <Title name="Nodes">{input}</Title>
        {found.length === 0 ? <p class="muted">No node matches the filter.</p> : <NodeCards nodes={found} />}
      </section>
      <Volumes where={({ name, nodeName, services }) => matches(name, nodeName, ...services)} />
    </>
  )
}

export function QueuesPage({ queues, query }: { queues: readonly QueueRow[]; query: string }) {
  const { matches, input } = useFilter(query, 'Filter by name or state')
  const found = queues.filter(({ name, state }) => matches(name, state))
  return (
    <section class="panel stack" aria-label="Queues">
      <Title name="Queues">{queues.length > 0 && input}</Title>
      {queues.length === 0 && <p class="empty">No queues. A queue appears with its first job or schedule.</p>}
      {queues.length > 0 && found.length === 0 && <p class="muted">No queue matches the filter.</p>}
      {found.length > 0 && <QueueTable queues={found} />}
    </section>
  )
}

function useFilter(query: string, placeholder: string) {
  const [{ text = '' }, change] = useQuery<{ readonly text?: string }>(query)
  const search = text.trim().toLowerCase()
  const matches = (...texts: string[]): boolean => texts.some((each) => each.toLowerCase().includes(search))
  const input = (
    <div class="row search end">
      <FilterInput placeholder={placeholder} value={text} onChange={(text) => change({ text })} />
    </div>
  )
  return { matches, input }
}
