/** The dashboard's page for one service: its state, actions, metrics, tasks, logs, versions and spec. */
import { eventsAbout } from '../event-groups.js'
import type { RunRow, ServiceRow, VersionRow } from '../protocol.js'
import { hrefOf } from './address.js'
import { ActionButton, ServiceButtons } from './confirm.js'
import { useDashboard } from './dashboard-state.js'
import { RecentEvents } from './events.js'
import { formatTimeSpan } from './format.js'
import { Graphs } from './graphs.js'
import { LogPanel } from './logs/logs.js'
import { Badge, Changes, DetailList, ErrorNotice, labelsOf, linksOf, Panel, Time, Title, useShowMore } from './parts.js'
import { Problems } from './problems.js'
import { Replicas, StateBadge } from './services.js'
import { Tasks } from './tasks.js'
import { useRead } from './use-cluster.js'
import { Volumes } from './volumes.js'

export function ServicePage({ service }: { service: ServiceRow }) {
  const { tasks, events, problems, isOld, identity } = useDashboard()
  const { id, name, stack, mode, policy, targets, rollout, runs, why, labels } = service
  // Fetch the details again when the service changes, and when the page's data becomes stale (`isOld`) or current again.
  const { answer, fault } = useRead('service', id, { revision: `${service.revision} ${isOld}` })
  const [spec, moreOfSpec] = useShowMore('spec', answer?.spec ?? [], 300)
  const isExplained = problems?.some(({ subject }) => subject === id)
  // The target of the rollback button: an earlier version that has not failed, and differs from the current one.
  const previous = answer?.versions.find(({ state, tone, isRestorable }) => state !== 'current' && tone !== 'bad' && isRestorable)
  const details = {
    URLs: linksOf(answer?.urls),
    Runs: runs && <code>{runs}</code>,
    Mode: `${mode}${policy ? `, ${policy}` : ''}${targets ? `, at ${targets} each` : ''}`,
    Rollout: service.state !== 'canary' && rollout && `${rollout.done} of ${rollout.total} updated, ${rollout.failed} failed`,
    Why: !isExplained && why,
    Stack: stack && <a href={hrefOf('stacks', stack)}>{stack}</a>,
    Labels: labelsOf(labels),
  }
  return (
    <>
      <div class="panel stack">
        <Title kind="Service" name={name}>
          <StateBadge ids={[id]} {...service} />
          <Replicas {...service} />
          <span class="actions end">
            <a class="button" href={hrefOf('logs', name)}>
              Logs
            </a>
            <ServiceButtons service={service} verbs={service.verbs} />
            {identity.mayOperate && previous && (
              <ActionButton
                name={`${name} to the previous version (${previous.version})`}
                action={{ verb: 'rollback', target: id, to: previous.version }}
              />
            )}
          </span>
        </Title>
        <DetailList facts={details} />
        <ErrorNotice text={fault} />
      </div>
      <Problems about={[id]} here={id} />
      <Graphs of="service" path={id} />
      <Tasks tasks={tasks.filter((task) => task.service === id)} of={{ kind: 'service', id }} />
      <Volumes where={({ services }) => services.includes(name)} />
      <LogPanel service={service} />
      <div class="split">
        <div class="stack">
          {answer !== undefined && answer.runs.length > 0 && <Runs runs={answer.runs} />}
          {answer !== undefined && <Versions service={service} versions={answer.versions} />}
        </div>
        <RecentEvents events={eventsAbout(events, 'services', [name])} text={name} />
      </div>
      {answer !== undefined && (
        <Panel title="Spec">
          <div class="spec">
            <DetailList facts={Object.fromEntries(spec)} />
          </div>
          {moreOfSpec}
        </Panel>
      )}
    </>
  )
}

function Versions({ service: { id, name, isJob }, versions }: { service: ServiceRow; versions: readonly VersionRow[] }) {
  const { mayOperate } = useDashboard().identity
  return (
    <Panel title="Versions">
      <ul>
        {versions.map(({ version, state, tone, replacedAtMs, changes, isRestorable }) => (
          <li key={version}>
            <div class="row">
              <b>{isJob ? `${state === 'current' ? 'Current' : 'Earlier'} version` : `Version ${version}`}</b>
              {!(isJob && state === 'current') && <Badge tone={tone}>{state}</Badge>}
              {replacedAtMs !== undefined && (
                <small>
                  until <Time atMs={replacedAtMs} />
                </small>
              )}
              {mayOperate && state !== 'current' && isRestorable && (
                <span class="end">
                  <ActionButton name={`${name} to version ${version}`} action={{ verb: 'rollback', target: id, to: version }} />
                </span>
              )}
            </div>
            {versions.length === 1 && <small>No earlier version is kept.</small>}
            {changes &&
              (changes.length > 0 ? <Changes of={version} changes={changes} /> : <small>Restarted with the same spec.</small>)}
          </li>
        ))}
      </ul>
    </Panel>
  )
}

function Runs({ runs }: { runs: readonly RunRow[] }) {
  return (
    <Panel title="Runs">
      <ul>
        {runs.map(({ state, tone, atMs, endedAtMs, why }) => (
          <li key={atMs} class="row">
            <Time atMs={atMs} />
            <Badge tone={tone}>{state}</Badge>
            <small>{[endedAtMs && `took ${formatTimeSpan(endedAtMs - atMs)}`, why].filter(Boolean).join(' · ')}</small>
          </li>
        ))}
      </ul>
    </Panel>
  )
}
