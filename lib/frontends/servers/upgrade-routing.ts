/**
 * The part of `skein server upgrade` that installs WireGuard and its firewall rules for routed networks, even on servers that
 * need no new version. On a routed network, each container's address works on every node.
 */
import { messageOf } from '../../base/errors.js'
import { parseHostPort } from '../../base/host-port.js'
import type { KnownNode } from './draft.js'
import { addRules } from './firewall.js'
import { wireGuardRules } from './firewall-plan.js'
import { type ServerPlan, throwIfAny } from './fleet.js'
import type { InspectedServer } from './inspect.js'
import { installPackages } from './install.js'
import { enableWireGuard } from './routing.js'
import { planRouting, type RoutingNeed, type RoutingWork, routingSteps } from './routing-plan.js'

interface RoutingJob extends InspectedServer {
  readonly work: RoutingWork
  readonly rules: readonly string[]
}

export function routingJobs(
  all: readonly InspectedServer[],
  nodes: readonly KnownNode[],
  { need, firewall }: { readonly need: RoutingNeed | undefined; readonly firewall: boolean },
): readonly RoutingJob[] {
  if (need === undefined) return []
  const servers = all.map(({ shell, info }) => ({
    shell,
    info,
    address: parseHostPort(info.identity?.address ?? ''),
    flags: info.unit?.expanded.flags ?? [],
  }))
  const others = nodes.filter(({ id }) => !all.some(({ info }) => info.identity?.node === id))
  return servers.map((server) => ({
    ...server,
    work: planRouting(server.info, need),
    rules: firewall ? wireGuardRules(server, { servers, others }) : [],
  }))
}

/** Puts the jobs' steps before each server's other steps. */
export function withRoutingSteps(planned: ServerPlan['servers'], jobs: readonly RoutingJob[]): ServerPlan['servers'] {
  const byTarget = new Map(planned.map(({ target, steps }) => [target, steps]))
  for (const { info, work, rules } of jobs)
    byTarget.set(info.target, [
      ...routingSteps(work),
      ...rules.map((rule) => `ufw ${rule}`),
      ...(byTarget.get(info.target) ?? []),
    ])
  return [...byTarget].flatMap(([target, steps]) => (steps.length > 0 ? { target, steps } : []))
}

/** Returns warnings. Unless the caller has asked for routed networks, a package mirror that is down must not block an upgrade. */
export async function runRoutingJobs(jobs: readonly RoutingJob[], need: RoutingNeed | undefined): Promise<string[]> {
  const outcomes = await Promise.allSettled(
    jobs.map(async (job) => {
      await addRules(job.shell, job.rules)
      await installPackages(job, job.work.packages)
      await enableWireGuard(job, job.work)
    }),
  )
  const failures = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? outcome.reason : []))
  if (need === 'requested') throwIfAny(failures)
  return failures.map((error) => `not prepared for routed networks: ${messageOf(error)}`)
}
