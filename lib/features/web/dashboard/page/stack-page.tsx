/** The dashboard's page for one stack: its services, tasks, volumes and releases (past deploys), with rollback buttons. */
import { eventsAbout } from '../event-groups.js'
import type { ServiceActionName, ServiceRow } from '../protocol.js'
import { stackState } from '../stack-summary.js'
import { hrefOf } from './address.js'
import { ActionButton } from './confirm.js'
import { useDashboard } from './dashboard-state.js'
import { RecentEvents } from './events.js'
import { Graphs } from './graphs.js'
import { Badge, Changes, DetailList, ErrorNotice, linksOf, Panel, Time, Title } from './parts.js'
import { Problems } from './problems.js'
import { ServiceTable, StateBadge } from './services.js'
import { Tasks } from './tasks.js'
import { useRead } from './use-cluster.js'
import { Volumes } from './volumes.js'

/** Releases are polled, because an outcome is recorded only after the services have stopped changing. */
const releasesEveryMs = 10_000

export function StackPage({ name, services }: { name: string; services: readonly [ServiceRow, ...ServiceRow[]] }) {
  const { tasks, events, identity } = useDashboard()
  const path = encodeURIComponent(name)
  const revision = services
    .map((service) => service.revision)
    .sort()
    .join()
  const { answer, fault } = useRead('stack', path, { revision, everyMs: releasesEveryMs })
  const [ids, names] = [new Set(services.map(({ id }) => id)), new Set(services.map((service) => service.name))]
  const offers = (verb: ServiceActionName): boolean => services.some(({ verbs }) => verbs.includes(verb))
  return (
    <>
      <div class="panel stack">
        <Title kind="Stack" name={name}>
          <StateBadge ids={[...ids]} {...stackState(services)} />
          <span class="actions end">
            <a class="button" href={hrefOf('stack-logs', name)}>
              Logs
            </a>
            {identity.mayOperate && offers('start') && <ActionButton name={name} action={{ verb: 'startStack', target: name }} />}
            {identity.mayOperate && offers('stop') && <ActionButton name={name} action={{ verb: 'stopStack', target: name }} />}
          </span>
        </Title>
        <DetailList facts={{ URLs: linksOf(answer?.urls) }} />
        <ErrorNotice text={fault} />
      </div>
      <Problems about={[...ids]} />
      <Graphs of="stack" path={path} />
      <Panel title="Services">
        <ServiceTable rows={services} count={20} />
      </Panel>
      <Tasks tasks={tasks.filter(({ service }) => ids.has(service))} />
      <Volumes where={(volume) => volume.services.some((service) => names.has(service))} />
      <div class="split">
        <Panel title="Releases">
          <ul>
            {answer?.releases.map(({ number, atMs, state, tone, note, changes }, at) => (
              <li key={number}>
                <div class="row">
                  <b>Release {number}</b>
                  <Badge tone={tone}>{state}</Badge>
                  <Time atMs={atMs} />
                  <small>{note}</small>
                  {identity.mayOperate && at > 0 && tone === 'ok' && (
                    <span class="end">
                      <ActionButton
                        name={`${name} to release ${number}`}
                        action={{ verb: 'rollbackStack', target: name, to: number }}
                      />
                    </span>
                  )}
                </div>
                <Changes of={number} changes={changes} />
              </li>
            ))}
          </ul>
          {answer?.releases.length === 0 && <p class="muted">No deploy is recorded.</p>}
        </Panel>
        <RecentEvents events={eventsAbout(events, 'services', [...names])} text={name} />
      </div>
    </>
  )
}
