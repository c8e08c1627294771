/** The violations that the release search tolerates, each with the reason why no orchestrator could do better. */
import type { Exception } from '../../../support/exceptions.js'
import type { Violation } from './properties.js'
import type { Intervention, ReleaseSimulation } from './simulation.js'

type Rule = Exception & {
  readonly property: Violation['property']
  covers(violation: Violation, sim: ReleaseSimulation): boolean
}

export const exceptions: readonly Rule[] = [
  ...(['serving', 'effect', 'rollback'] as const).map(
    (property): Rule => ({
      name: 'the operator has stopped the service',
      why: 'It must not run until somebody starts it.',
      property,
      covers: ({ key, text }, sim) =>
        // The final probe starts all services.
        (property === 'serving' || (!sim.isProbing && text.endsWith('does not run'))) && isStopped(sim, key),
    }),
  ),
  ...(['effect', 'rollback'] as const).flatMap((property): Rule[] => [
    {
      name: 'the migration has failed',
      why: 'The new versions need its schema, and the old ones need the services that the release would prune.',
      property,
      // A rollback fails with its migration, but must still restore the services.
      covers: (violation, sim) => property === 'effect' && since(violation, sim).some(({ action }) => action === 'fail'),
    },
    {
      name: 'the operator has stopped a service that the release writes',
      why: 'That countermands the release, whose version of the service can no longer be tried.',
      property,
      covers: (violation, sim) =>
        !sim.isProbing &&
        since(violation, sim).some(({ action, key }) => action === 'stop' && violation.call?.writes.includes(key)),
    },
    {
      name: 'the operator has stopped a dependency',
      why: '`depends_on` forbids starting the new versions while it is stopped.',
      property,
      covers: ({ call }, sim) =>
        !sim.isProbing && isStopped(sim, 'api') && call?.writes.some((key) => key === 'web' || key === 'admin') === true,
    },
    {
      name: 'the operator has replaced a spec that the release had written',
      why: 'The later command wins, so the release can no longer show that its own spec works, and must not act as if it had.',
      property,
      covers: (violation, sim) =>
        !sim.isProbing &&
        since(violation, sim).some(
          ({ action, key, wasWritten }) => action === 'update' && wasWritten && violation.call?.writes.includes(key),
        ),
    },
    {
      name: 'the call gave up before the prune',
      why: 'A removal cannot be undone, so it does not happen once its caller has stopped watching.',
      property,
      covers: ({ call, text }, sim) => text.endsWith('not pruned') && call !== undefined && sim.hasGivenUp(call),
    },
  ]),
  {
    name: 'the release waits for a service that the operator has stopped',
    why: 'Its version is untried, so there is no verdict until somebody starts it. The call and `follow` stop waiting, and say why.',
    property: 'agreement',
    covers: ({ told }, { interventions }) =>
      told?.outcome === 'under-way' &&
      told.followed === 'service-stopped' &&
      ['ABORTED', 'service-stopped', undefined].includes(told.end) &&
      interventions.some(({ action }) => action === 'stop'),
  },
  {
    name: 'a rollback would change a stopped service',
    why: 'Only the operator can say whether that service may start, so the rollback asks for `start`.',
    property: 'rollback',
    covers: ({ text }, { isProbing }) => !isProbing && text.endsWith('refused with service-stopped'),
  },
  {
    name: 'the operator has restarted the migration',
    why: 'Ending the run is what the command asks for.',
    property: 'warning',
    covers: ({ key }, { interventions }) => interventions.some((each) => each.action === 'restart' && each.key === key),
  },
]

function isStopped({ interventions }: ReleaseSimulation, key: string | undefined): boolean {
  return interventions.some((each) => each.action === 'stop' && each.key === key)
}

/** What has happened since the call began. */
function since({ call }: Violation, { interventions }: ReleaseSimulation): readonly Intervention[] {
  return interventions.filter(({ atMs }) => call !== undefined && atMs >= call.sinceMs)
}
