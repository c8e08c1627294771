/**
 * Protects the majority of clustered software in a deploy that renames its members. A service whose volume or host port passes to
 * another service stops at once (a "takeover"), because the rule for members does not hold back a scale-down.
 */

import { SkeinError } from '../../../base/errors.js'
import { groupsOf } from '../../../model/routed/groups.js'
import { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import type { ReleaseIntent } from '../../../model/stacks/release-run.js'
import { chosenReplicas, isSetAside } from '../../../model/traffic/handover.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Remark } from '../../../protocol/contract/waiting.js'

/**
 * Returns a warning for each group with members that stop at once.
 * @param current The services of the namespace before the deploy.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if that leaves a group without a majority, except in a rollback
 */
export function admitRenamedMembers(
  intent: ReleaseIntent,
  current: readonly Service[],
  routed: readonly string[],
): readonly Remark[] {
  const specs = current.map(({ spec }) => spec)
  const groups = groupsOf(specs, routed).map((group) => current.filter(({ spec }) => group.includes(spec)))
  if (groups.length === 0) return []
  const planner = new ReleasePlanner(intent)
  return groups.flatMap((group) => {
    const renamed = group.filter(({ name, stopped }) => planner.isStopped(name) && !stopped)
    if (renamed.length === 0) return []
    if (!intent.isRollback && renamed.some(({ running }) => running > 0)) rejectLostMajority(planner, group, renamed)
    const text = `${renamed.map(({ name }) => name).join(', ')}: a rename stops members at once, without waiting for the rest of their group; to keep the majority, rename one member in each deploy, and only while all work`
    return { type: 'warning', about: 'rollout', text }
  })
}

function rejectLostMajority(planner: ReleasePlanner, group: readonly Service[], stopping: readonly Service[]): void {
  const size = group.reduce((sum, each) => sum + memberCountOf(planner, each), 0)
  const others = group.filter((each) => !each.stopped && !stopping.includes(each))
  const left = others.reduce((sum, { running, ready = running }) => sum + ready, 0)
  // Of two members, one has to stop at some time.
  if (size < 3) return
  const names = stopping.map(({ name }) => name)
  const awaited = awaitedUpdatesOf(planner, names).filter((name) => others.some((each) => each.name === name))
  if (2 * left > size && awaited.length === 0) return
  if (2 * left > size)
    throw rejection(
      `${awaited.join(', ')} would have to restart while another member of the group is stopped to pass on a volume or host port: ${names.join(', ')}; update ${awaited.join(', ')} in a deploy of its own`,
    )
  // The replicas of a service can only be renamed together.
  const stepwise = stopping.every((each) => 2 * memberCountOf(planner, each) < size)
    ? 'rename one member in each deploy, and only while all work'
    : 'keep the name of a service whose replicas are needed for the majority'
  const message = `${names.join(', ')} would stop at once to pass a volume or host port to another service, which leaves ${left} of ${size} members running and no majority; ${stepwise}; to accept the downtime, first stop the stack or run skein service stop ${names.join(' ')}, and deploy with --start (the option start)`
  throw rejection(message)
}

function rejection(why: string): SkeinError {
  const message = `${why}; nothing was changed`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'members', reason: 'availability-at-risk' })
}

/** The services whose update must end before the release starts the `stopping` ones again, or their successors. */
function awaitedUpdatesOf(planner: ReleasePlanner, stopping: readonly string[]): readonly string[] {
  const returning = planner.takeovers.flatMap(({ name, successors }) => (stopping.includes(name) ? [name, ...successors] : []))
  const steps = planner.steps()
  const lastStart = steps.findLastIndex((step) => step.type === 'write' && returning.includes(step.name))
  const awaited = steps.flatMap((step, at) => (at < lastStart && step.type === 'wait' ? step.names : []))
  return planner.intent.services.flatMap(({ name, action }) => (action === 'write' && awaited.includes(name) ? name : []))
}

/**
 * The others still count a member that is stopped, also if an unfinished deploy has stopped it for a successor that does not exist
 * yet. They do not count a helper that has done its work, and only shares the server's image.
 */
function memberCountOf({ takeovers, found }: ReleasePlanner, { name, spec, desired, stopped, completed = 0 }: Service): number {
  const successors = takeovers.find((each) => each.name === name)?.successors
  const isMissed = isSetAside(spec) ? successors?.every((each) => !found.has(each)) : stopped
  return isMissed ? (chosenReplicas(spec) ?? 1) : desired - completed
}
