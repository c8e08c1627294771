/**
 * The dashboard's entry point in the browser. It signs in with the key in the URL or resumes a session, subscribes to the
 * cluster's state, and renders the page that the URL's hash names.
 */
import '../../theme.css'
import './dashboard.css'
import './navigation.css'
import './panels.css'
import './events.css'
import './logs/logs.css'
import './logs/colours.css'
import './queues/queues.css'
import { render } from 'preact'
import { useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { freshnessOf } from '../freshness.js'
import type { SessionIdentity } from '../protocol.js'
import { sortedNodes, sortedServices } from '../summary.js'
import { type Address, useAddress } from './address.js'
import { Confirm, useOutcomes } from './confirm.js'
import { fetchSession, isMounted, signIn, signOut, UnauthorizedError } from './connection.js'
import { DashboardContext, type DashboardState, type PendingAction, useDashboard } from './dashboard-state.js'
import { EventsPage } from './events.js'
import { NodesPage, QueuesPage, ServicesPage } from './list-pages.js'
import { LogPage } from './logs/logs.js'
import { Breadcrumbs, NotFound, Sections } from './navigation.js'
import { NodePage } from './node-page.js'
import { Overview } from './overview.js'
import { Problems } from './problems.js'
import { QueuePage } from './queues/queue-page.js'
import { ServicePage } from './service-page.js'
import { SignIn } from './sign-in.js'
import { StackPage } from './stack-page.js'
import { TerminalPage } from './terminal-page.js'
import { useCluster } from './use-cluster.js'

const freshnessTones = { live: 'ok', connecting: 'off', 'out of date': 'bad' } as const

function Dashboard({ identity }: { identity: SessionIdentity }) {
  const cluster = useCluster()
  const address = useAddress()
  const [proposal, propose] = useState<PendingAction | undefined>(undefined)
  const [actions, setActions] = useState(0)
  const closeDialog = (): void => {
    propose(undefined)
    setActions(actions + 1)
  }
  const [outcomes, awaitOutcome] = useOutcomes()
  const { lost, isCatchingUp, faults = [], tasks = [], events = [], status: [status] = [] } = cluster
  // The cluster marks the problems that it cannot confirm, but not on a page that it cannot reach.
  const problems = useMemo(() => cluster.problems?.map((row) => (lost ? { ...row, isOld: true } : row)), [cluster.problems, lost])
  useLayoutEffect(() => {
    if (lost instanceof UnauthorizedError) void start(lost.message)
  }, [lost])
  const { state, why, isStatusCurrent } = freshnessOf({ isLost: lost !== undefined, isCatchingUp, faults, status })
  const dashboardState: DashboardState = {
    identity,
    isOld: state !== 'live',
    isStatusCurrent,
    leader: status?.leader,
    services: useMemo(() => sortedServices(cluster.services ?? [], problems ?? []), [cluster.services, problems]),
    nodes: useMemo(() => sortedNodes(cluster.nodes ?? [], problems ?? []), [cluster.nodes, problems]),
    usage: useMemo(() => new Map(cluster.usage?.map((row) => [row.id, row])), [cluster.usage]),
    queues: cluster.queues,
    revision: String(actions),
    ...{ tasks, events, problems, propose },
  }
  const count = problems?.filter(({ tone }) => tone !== 'off').length ?? 0
  const worst = (['bad', 'warn'] as const).find((each) => problems?.some(({ tone, isOld }) => tone === each && !isOld)) ?? 'off'
  const hasTables = cluster.nodes && cluster.services && cluster.tasks
  return (
    <DashboardContext.Provider value={dashboardState}>
      <header class="row">
        <h1>
          <a href="#/">skein</a>
        </h1>
        <Sections address={address} />
        <span class={`badge end ${freshnessTones[state]}`}>{state}</span>
        {address.kind !== '' && count > 0 && (
          <a href="#/" class={`badge ${worst}`}>
            {count} {count === 1 ? 'problem' : 'problems'}
          </a>
        )}
        <small class="identity" title={identity.name}>
          {identity.name}
        </small>
        {!isMounted && (
          <button type="button" class="small" onClick={() => void signOut().then(restart, restart)}>
            Sign out
          </button>
        )}
      </header>
      <Breadcrumbs address={address} cluster={status?.id} />
      {why && (
        <p role="alert" class="notice bad">
          {why} {(identity.seesOnlyQueues ? cluster.queues : hasTables) && 'The page shows the last known state, in grey.'}
        </p>
      )}
      {outcomes}
      {hasTables ? (
        <main key={`${address.kind}/${address.name}`} class={state === 'live' ? '' : isStatusCurrent ? 'old' : 'old cut-off'}>
          {address.kind === '' && !identity.seesOnlyQueues ? <Overview status={status} /> : <Page address={address} />}
        </main>
      ) : (
        <>
          {count > 0 && <Problems />}
          <p class="muted">Loading the cluster…</p>
        </>
      )}
      {proposal && <Confirm {...proposal} onLeave={awaitOutcome} onClose={closeDialog} />}
    </DashboardContext.Provider>
  )
}

function Page({ address }: { address: Address }) {
  const { kind, name, query } = address
  const { services, nodes, queues, identity } = useDashboard()
  if (kind === 'queues' || kind === '') {
    if (queues === undefined) return <p class="muted">Loading the queues…</p>
    if (name === '') return <QueuesPage queues={queues} query={query} />
    const queue = queues.find(({ id }) => id === name)
    if (queue) return <QueuePage queue={queue} query={query} />
  }
  if (name === '' && !identity.seesOnlyQueues) {
    if (kind === 'services' || kind === 'stacks') return <ServicesPage query={query} />
    if (kind === 'nodes') return <NodesPage query={query} />
    if (kind === 'events') return <EventsPage query={query} />
  }
  const service = kind === 'services' && services.find((each) => each.name === name)
  if (service) return <ServicePage key={service.id} service={service} />
  const node = kind === 'nodes' && nodes.find((each) => each.name === name)
  if (node) return <NodePage key={node.id} node={node} />
  const [member, ...others] = kind === 'stacks' ? services.filter(({ stack }) => stack === name) : []
  if (member) return <StackPage name={name} services={[member, ...others]} />
  if (kind === 'logs' || kind === 'stack-logs') {
    const writers = services.filter((each) => (kind === 'logs' ? each.name : each.stack) === name)
    if (writers.length > 0) return <LogPage kind={kind} name={name} services={writers} query={query} />
  }
  if (kind === 'terminal') return <TerminalPage id={name} />
  return <NotFound address={address} />
}

function linkKey(): string | null {
  return isMounted ? null : new URLSearchParams(location.hash.slice(1)).get('key')
}

function restart(): void {
  void start()
}

/**
 * Redeems the single-use key of a sign-in link, or continues a session.
 * @param ended Why the last session has ended.
 */
async function start(ended?: string): Promise<void> {
  let rejection = ended
  if (ended !== undefined) render(null, document.body)
  const key = linkKey()
  if (key !== null) history.replaceState(null, '', location.pathname)
  try {
    // URLs stay in the browser's history, so refuse an access key in one.
    if (key !== null && /SKN-/i.test(key)) rejection = 'Do not put an access key in a URL.'
    else if (key !== null) await signIn(key)
  } catch (error) {
    rejection = (error as Error).message
  }
  const { identity, acceptsKeys } = await fetchSession().catch((error: Error) => {
    rejection = error instanceof UnauthorizedError ? error.message : `Cannot sign in: ${error.message}.`
    return { identity: undefined, acceptsKeys: false }
  })
  const closed = <SignIn refusal={rejection} acceptsKeys={acceptsKeys} onSignedIn={restart} />
  render(identity && ended === undefined ? <Dashboard identity={identity} /> : closed, document.body)
}

// A link that is pasted into an open tab changes only the fragment.
addEventListener('hashchange', () => linkKey() !== null && location.reload())
restart()
