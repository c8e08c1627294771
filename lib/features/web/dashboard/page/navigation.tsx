/** The links to the dashboard's sections, the breadcrumbs, and the page for an address that leads nowhere. */
import { eventsAbout } from '../event-groups.js'
import { type Address, hrefOf } from './address.js'
import { type DashboardState, useDashboard } from './dashboard-state.js'
import { RecentEvents } from './events.js'
import { Title } from './parts.js'

type Link = readonly [label: string, href: string]

const sections = { overview: 'Overview', services: 'Services', nodes: 'Nodes', queues: 'Queues', events: 'Events' } as const
type Section = keyof typeof sections

/** The section of each kind of address, and the noun for what it names. */
const kinds = new Map<string, readonly [Section, string]>([
  ['', ['overview', 'Page']],
  ['services', ['services', 'Service']],
  ['logs', ['services', 'Service']],
  ['stacks', ['services', 'Stack']],
  ['stack-logs', ['services', 'Stack']],
  ['terminal', ['services', 'Task']],
  ['nodes', ['nodes', 'Node']],
  ['queues', ['queues', 'Queue']],
  ['events', ['events', 'Page']],
])

export function Sections({ address }: { address: Address }) {
  const state = useDashboard()
  const current = sectionOf(address, state)
  const isUsed = (section: Section): boolean => {
    if (state.identity.seesOnlyQueues) return section === 'queues'
    return section === current || (section !== 'queues' && section !== 'nodes') || Boolean(state[section]?.length)
  }
  return (
    <nav class="sections" aria-label="Sections">
      {(Object.keys(sections) as Section[]).filter(isUsed).map((section) => (
        <a key={section} href={linkTo(section)[1]} aria-current={section === current && (address.name === '' ? 'page' : 'true')}>
          {sections[section]}
        </a>
      ))}
    </nav>
  )
}

export function Breadcrumbs({ address, cluster }: { address: Address; cluster: string | undefined }) {
  const state = useDashboard()
  const section = sectionOf(address, state)
  const trail: Link[] = [
    [cluster === undefined ? 'Cluster' : `Cluster ${cluster}`, '#/'],
    section === undefined ? ['Not found', ''] : linkTo(section),
    ...(section === undefined || address.name === '' ? [] : trailOf(address, state)),
  ]
  return (
    <nav class="breadcrumbs" aria-label="Breadcrumbs">
      <ol>
        {trail.map(([label, href], at) => (
          <li key={at}>{at === trail.length - 1 ? <span aria-current="page">{label}</span> : <a href={href}>{label}</a>}</li>
        ))}
      </ol>
    </nav>
  )
}

export function NotFound({ address }: { address: Address }) {
  const state = useDashboard()
  const { kind, name } = address
  const [label, href] = linkTo(sectionOf(address, state) ?? (state.identity.seesOnlyQueues ? 'queues' : 'overview'))
  const noun = name === '' ? undefined : kinds.get(kind)?.[1]
  const events = eventsAbout(state.events, kind === 'logs' ? 'services' : kind, [name])
  return (
    <>
      <div class="panel stack">
        <Title kind={noun ?? 'Page'} name={`${noun ? name : kind} was not found`} />
        <p>
          {noun ? 'It was removed' : 'The address is wrong'}, or this session may not see it.{' '}
          <a href={href}>Back to the {label.toLowerCase()}</a>
        </p>
      </div>
      {events.length > 0 && <RecentEvents events={events} text={name} />}
    </>
  )
}

function sectionOf({ kind }: Address, { identity }: DashboardState): Section | undefined {
  if (identity.seesOnlyQueues) return kind === '' || kind === 'queues' ? 'queues' : undefined
  return kinds.get(kind)?.[0]
}

function linkTo(section: Section): Link {
  return [sections[section], section === 'overview' ? '#/' : hrefOf(section, '')]
}

/** The breadcrumbs below the section. */
function trailOf({ kind, name }: Address, { services, tasks, queues }: DashboardState): Link[] {
  if (kind === 'queues') return [[queues?.find(({ id }) => id === name)?.name ?? name, '']]
  if (kind === 'nodes' || kind === 'events') return [[name, '']]
  const page: Link[] = kind === 'terminal' ? [['Terminal', '']] : kind.endsWith('logs') ? [['Logs', '']] : []
  if (kind.startsWith('stack')) return [[name, hrefOf('stacks', name)], ...page]
  const service = kind === 'terminal' ? tasks.find(({ id }) => id === name)?.serviceName : name
  if (service === undefined) return page
  const stack = services.find((each) => each.name === service)?.stack
  const above: Link[] = stack === undefined ? [] : [[stack, hrefOf('stacks', stack)]]
  return [...above, [service, hrefOf('services', service)], ...page]
}
