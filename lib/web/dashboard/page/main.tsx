import '../../theme.css'
import './dashboard.css'
import { render } from 'preact'
import { useState } from 'preact/hooks'
import type { Access, NodeRow } from '../protocol.js'
import { compareNames, compareTones, nodeTone } from '../summary.js'
import { Confirm, type Proposal } from './confirm.js'
import { NotAdmitted, signIn } from './connection.js'
import { Members, Nodes } from './nodes.js'
import { Figures, Problems, whyStale } from './overview.js'
import { Badge } from './parts.js'
import { Services } from './services.js'
import { Timeline } from './timeline.js'
import { type ClusterState, useCluster } from './use-cluster.js'

function Dashboard({ access }: { access: Access }) {
  const cluster = useCluster()
  const [search, setSearch] = useState('')
  if (cluster.lost instanceof NotAdmitted) return <Closed error={cluster.lost} />
  const stale = whyStale(cluster)
  const isLoaded = cluster.nodes && cluster.services && cluster.tasks
  return (
    <>
      <header class="row">
        <h1>skein</h1>
        <span class="muted">cluster {cluster.status?.[0]?.id}</span>
        {stale ? <Badge tone="bad">out of date</Badge> : <Badge tone="ok">live</Badge>}
        <Badge tone="off">{access === 'operate' ? 'operator' : 'read-only'}</Badge>
        <input
          class="end"
          type="search"
          aria-label="Filter"
          placeholder="Filter by name or label"
          onInput={({ currentTarget }) => setSearch(currentTarget.value.trim().toLowerCase())}
        />
      </header>
      {stale && (
        <p role="alert" class="notice bad">
          {stale} The page shows the last known state.
        </p>
      )}
      {isLoaded ? <Panels cluster={cluster} access={access} search={search} /> : <p class="muted">Reading the cluster…</p>}
    </>
  )
}

function Panels({ cluster, access, search }: { cluster: ClusterState; access: Access; search: string }) {
  const [selected, select] = useState<string | undefined>(undefined)
  const [proposal, setProposal] = useState<Proposal | undefined>(undefined)
  const propose = access === 'operate' ? setProposal : undefined
  const { tasks = [], events = [] } = cluster
  const leader = cluster.status?.[0]?.leader
  const nodes = [...(cluster.nodes ?? [])].sort(compareNodes)
  const services = [...(cluster.services ?? [])]
    .sort((a, b) => compareNames(a.name, b.name))
    .map((row, index) => ({ ...row, index }))

  // A matching node brings its services along, and a matching service its nodes.
  const matches = (...texts: string[]): boolean => texts.some((text) => text.toLowerCase().includes(search))
  const found = new Set([...nodes, ...services].filter(({ name, labels }) => matches(name, ...labels)).map(({ id }) => id))
  const foundTasks = tasks.filter(({ service, node = '' }) => found.has(service) || found.has(node))
  for (const { service, node = '' } of foundTasks) found.add(service).add(node)
  const foundNodes = nodes.filter(({ id }) => found.has(id))
  const foundServices = services.filter(({ id }) => found.has(id) || id === selected)

  return (
    <main>
      <Figures {...cluster} />
      <div class="problems">
        <Problems {...cluster} select={select} />
      </div>
      <div class="column wide">
        <Nodes
          nodes={foundNodes}
          tasks={foundTasks}
          services={new Map(services.map((row) => [row.id, row]))}
          {...{ leader, propose, select }}
        />
        <Services services={foundServices} {...{ nodes, tasks, selected, select, propose }} />
      </div>
      <div class="column">
        <Timeline events={events.filter(({ name, detail, by = '' }) => matches(name, detail, by))} />
        <Members nodes={foundNodes} leader={leader} />
      </div>
      {proposal && <Confirm {...proposal} onClose={() => setProposal(undefined)} />}
    </main>
  )
}

/** Managers first, then the nodes in trouble. */
function compareNodes(a: NodeRow, b: NodeRow): number {
  return (
    Number(a.role === 'worker') - Number(b.role === 'worker') ||
    compareTones(nodeTone(a), nodeTone(b)) ||
    compareNames(a.name, b.name)
  )
}

function Closed({ error }: { error: Error }) {
  return (
    <div class="panel closed">
      <h1>skein</h1>
      <p role="alert">{error.message}</p>
      <p class="muted">
        Get a new link from <code>skein dashboard</code> or <code>peer.dashboard.link()</code>.
      </p>
    </div>
  )
}

// A link that is pasted into an open tab changes only the fragment.
addEventListener('hashchange', () => location.reload())
signIn().then(
  (access) => render(<Dashboard access={access} />, document.body),
  (error: Error) => render(<Closed error={error} />, document.body),
)
