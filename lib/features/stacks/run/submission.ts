/**
 * Runs on the leader. Checks a client's submitted deploy against the current store, and turns it into the "intent" (one action
 * for each service) from which its steps are planned. The deploy also inherits the unfinished "takeovers" of the previous one:
 * services that were stopped to make way for a successor that has not worked yet.
 */

import { SkeinError } from '../../../base/errors.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Release } from '../../../model/stacks/release.js'
import {
  type IntendedService,
  type ReleaseIntent,
  type ReleaseRun,
  type ServiceTakeover,
  writtenBy,
} from '../../../model/stacks/release-run.js'
import { isProven, lastGood } from '../../../model/tasks/rollout.js'
import { isSetAside } from '../../../model/traffic/handover.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import { supersededDeployError } from '../../../protocol/store/resources/release/fence-ops.js'
import { findServiceForPlanner } from '../../../protocol/store/resources/release/queries.js'
import { rejectStopped } from '../../../protocol/store/resources/service/stopped.js'
import type { StoreView } from '../../../protocol/store/view.js'

/**
 * The specs to restore after a failure are read from the store, never taken from the caller, because they are written even if the
 * caller's key has been revoked.
 * @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if a service has changed since the client read it; ERR_SKEIN_INVALID_OPTION
 */
export function submittedIntent(view: StoreView, release: Release, input: MethodParams<'releases.submit'>): ReleaseIntent {
  const staged = release.staged?.flatMap(({ digest }) => view.releasedSpec(release, digest) ?? []) ?? []
  const specs = new Map<string, ServiceSpec>([...staged, ...input.specs].map((spec) => [spec.name, spec]))
  const names = new Set(input.services.map(({ name }) => name))
  if (names.size < input.services.length) throw invalidOption('services', 'services: expected each name once', undefined)
  // `seen` is the version of the service that the client compared with its files, and `starts` asks to start a stopped service.
  // The actions `keep` and `retry` are for unchanged specs, and `leave` neither writes nor waits.
  const services = input.services.flatMap(({ name, action, seen, starts }): readonly IntendedService[] => {
    const service = view.serviceByName(name, release.namespace)
    const spec = action === 'write' ? specs.get(name) : undefined
    // Staged specs are dropped when another deploy opens a release.
    if (action === 'write' && spec === undefined) throw supersededDeployError(view, release)
    if (action === 'prune' && service === undefined) return []
    if (service !== undefined && seen === undefined)
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `service ${name} exists already`, { kind: 'service', name })
    // The rollback of an earlier deploy's failed version must not reject the deploy that brings the fix.
    const isRolledBack = seen?.isRolling && service?.rollout?.rollback !== undefined
    if (service?.id !== seen?.id || (spec !== undefined && service?.version !== seen?.version && !isRolledBack)) {
      const message = `service ${name} has changed since this deploy read it; deploy again`
      const current = { id: service?.id ?? name, version: service?.version ?? 0 }
      throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected: seen?.version ?? 0, current })
    }
    const found = findServiceForPlanner(view, name, release.namespace)
    if (found && service?.stopped && action !== 'prune') {
      // The service may have been stopped after the client read it.
      if (starts && service.version === seen?.version) return [{ name, action, ...(spec && { spec }), found, starts }]
      if (starts || action === 'write') rejectStopped(service)
      return [{ name, action: 'leave', found, staysStopped: true }]
    }
    // The files equal the version that the client read, so that version must work.
    const isOutdated = seen !== undefined && (action === 'keep' || action === 'retry') && service?.version !== seen.version
    if (found && isOutdated) return [{ name, action: 'keep', found: { ...found, specVersion: seen.specVersion } }]
    return [{ name, action, ...(spec && { spec }), ...(found && { found }) }]
  })
  const previous = view.releasesOf(release).findLast((each) => each.run !== undefined || each.outcome === 'succeeded')
  const inherited = unfinishedTakeovers(view, release, previous?.run).filter(({ name }) =>
    services.every((each) => each.name !== name || each.action === 'prune'),
  )
  const left = [...new Set(inherited.flatMap(({ name, successors }) => [name, ...successors]))]
    .filter((name) => !names.has(name))
    .flatMap((name) => findServiceForPlanner(view, name, release.namespace) ?? [])
    .map((found) => ({ name: found.spec.name, action: 'leave', found }) as const)
  const isRollback = release.rollbackTo !== undefined
  return {
    services: [...services, ...left],
    inherited,
    isDetached: input.isDetached,
    isRollback,
    sharesAddresses: true,
    awaitsMigrations: true,
  }
}

/** The services that this run has stopped, and that no working successor has replaced. */
export function unfinishedTakeovers(view: StoreView, release: Release, run: ReleaseRun | undefined): readonly ServiceTakeover[] {
  if (run === undefined) return []
  const serviceOf = (name: string) => view.serviceByName(name, release.namespace)
  const written = writtenBy(run, 'write')
  const isCreated = (name: string) =>
    written.get(name)?.id === serviceOf(name)?.id && run.intent.services.some((each) => each.name === name && !each.found)
  return run.takeovers.flatMap((takeover) => {
    const [stopped, undo] = [serviceOf(takeover.name), view.releasedSpec(release, takeover.undo)]
    const isReplaceable = !run.takeovers.some(({ untried }) => untried.includes(takeover.name))
    // `isSetAside` is true while the service is still stopped for its successor. `undo` is the spec that starts it again.
    if (stopped === undefined || undo === undefined || !isSetAside(stopped.spec) || !isReplaceable) return []
    const successors = takeover.successors.filter(serviceOf)
    // The successors that this or an earlier unfinished deploy has created. The takeover is complete once any version of one of
    // them has worked.
    const untried = successors.filter((name) => takeover.untried.includes(name) || isCreated(name))
    const hasWorked = untried.flatMap((name) => serviceOf(name) ?? []).some((each) => isProven(each) || lastGood(each.kept))
    return hasWorked ? [] : { name: takeover.name, successors, untried, undo }
  })
}
