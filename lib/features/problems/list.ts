/**
 * Builds the list of problems (built-in alerts) that `skein status` shows. It runs every feature's checks, merges each problem
 * into the entry of its root cause, and sorts the most severe first. Pure.
 */

import type { ManagerFeature } from '../../control/manager/feature.js'
import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { joinNonEmpty } from '../../control/manager/problem-context.js'
import { isRebooting } from '../../model/nodes/node.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { withNamespaceFlag } from '../../model/tenants/namespace-flag.js'
import type { Problem } from '../../protocol/contract/insight/problems.js'
import { volumeOwnersOfTask } from '../../protocol/store/resources/volume/queries.js'

/**
 * A problem with its start time. `scope` is its namespace, and is absent for the cluster itself. `causes` holds the ids of
 * problems that explain it, and `asEffect` is its text within their entry. With `isOnlyCause`, it is listed only if it explains
 * another. `unknown` says why it may be over. With `isLive`, it is observed directly, and so is certain even without a leader.
 */
export type DatedProblem = FoundProblem & { readonly sinceMs: number }

/** What a caller may see. Everybody sees the loss of the quorum, because it makes every response stale. */
export interface ProblemVisibility {
  /** Absent: all namespaces. */
  readonly namespace?: string
  readonly seesCluster: boolean
}

/** Among problems of one severity, causes come before what they may cause. */
const kindRanks: Readonly<Record<Problem['kind'], number>> = {
  unreachable: 0,
  quorum: 1,
  node: 2,
  tasks: 3,
  volume: 4,
  route: 5,
  rollout: 6,
  certificate: 7,
  autoscale: 8,
  job: 9,
  duty: 10,
  queue: 11,
  copies: 12,
  backup: 13,
  host: 14,
  webhook: 15,
  releases: 16,
}
const effectsNamed = 5
const affectsMax = 100
/** Keeps the longest list within one message. */
const textCharsMax = 1_000
/** Only a cycle of dependencies makes a longer chain of causes. */
const chainMax = 100

export function findAll(context: ProblemContext, features: readonly ManagerFeature[]): readonly FoundProblem[] {
  const found = features.flatMap(({ problems }) => problems?.finders ?? []).flatMap((find) => [...find(context)])
  return withRebootsExcused(context, found)
}

/**
 * Gives each problem a start time, and leaves out those that are still within their grace period.
 * @param before The `sinceMs` that the previous call returned. Without it, start times would move forward as old task records are
 * deleted.
 */
export function dateProblems(found: readonly FoundProblem[], before: ReadonlyMap<string, number>, nowMs: number) {
  const all = found.map(
    (each): DatedProblem => ({ ...each, sinceMs: Math.min(each.sinceMs ?? nowMs, before.get(each.id) ?? nowMs) }),
  )
  return {
    problems: all.filter(({ sinceMs, graceMs = 0 }) => nowMs - sinceMs >= graceMs),
    sinceMs: new Map<string, number>(all.map(({ id, sinceMs }) => [id, sinceMs])),
  }
}

/** The list for one caller. A problem whose cause the caller may not see keeps an entry of its own. */
export function listFor(all: readonly DatedProblem[], { namespace, seesCluster }: ProblemVisibility): readonly Problem[] {
  const isSeen = ({ id, scope }: DatedProblem): boolean =>
    scope === undefined ? seesCluster || id === 'quorum' : namespace === undefined || scope === namespace
  const byId = new Map(all.filter(isSeen).map((each) => [each.id, each]))
  const effects = new Map<DatedProblem, DatedProblem[]>()
  for (const each of byId.values()) {
    const root = rootOf(each, byId)
    const its = effects.get(root) ?? []
    effects.set(root, its)
    if (root !== each) its.push(each)
  }
  const isStale = byId.has('quorum')
  return [...effects]
    .filter(([{ isOnlyCause }, its]) => !isOnlyCause || its.length > 0)
    .sort(
      ([a, ofA], [b, ofB]) => Number(b.id === 'quorum') - Number(a.id === 'quorum') || byWeight(worstOf(a, ofA), worstOf(b, ofB)),
    )
    .map(([root, its]) => present(root, its.sort(byWeight), isStale))
}

function rootOf(problem: DatedProblem, byId: ReadonlyMap<string, DatedProblem>): DatedProblem {
  let root = problem
  for (let steps = 0; steps < chainMax; steps++) {
    // A problem that may be over must not hide one that is certain.
    const cause = root.causes?.map((id) => byId.get(id)).find((each) => each !== undefined && (problem.unknown || !each.unknown))
    if (cause === undefined) return root
    root = cause
  }
  return problem
}

function worstOf(root: DatedProblem, effects: readonly DatedProblem[]): DatedProblem {
  return root.severity === 'warning' && effects.some(({ severity, unknown }) => severity === 'critical' && !unknown)
    ? { ...root, severity: 'critical' }
    : root
}

function byWeight(a: DatedProblem, b: DatedProblem): number {
  return (
    Number(!b.unknown) - Number(!a.unknown) ||
    Number(b.severity === 'critical') - Number(a.severity === 'critical') ||
    kindRanks[a.kind] - kindRanks[b.kind] ||
    a.sinceMs - b.sinceMs ||
    (a.id < b.id ? -1 : 1)
  )
}

function present(root: DatedProblem, effects: readonly DatedProblem[], isStale: boolean): Problem {
  const { id, kind, severity, title, scope, service, node, checkedAt } = worstOf(root, effects)
  const unknown = root.unknown ?? (isStale && !root.isLive && 'without a leader, the records may be out of date')
  const crash = root.crash ?? effects.find((each) => each.service === service && each.crash)?.crash
  // The title of the quorum problem already names the unresponsive managers.
  const named = effects.filter((each) => each.kind !== 'node')
  const more = named.length > effectsNamed && `and ${named.length - effectsNamed} more`
  const detail = joinNonEmpty(
    root.detail,
    ...named
      .slice(0, effectsNamed)
      .map((each) => `${each.unknown ? 'last known: ' : ''}${withFlag(each.asEffect ?? each.title, each)}`),
    more,
  )
  const affects = [...new Set(effects.flatMap((each) => (each.service === service ? [] : (each.service ?? []))))].slice(
    0,
    affectsMax,
  )
  return {
    id,
    kind,
    severity,
    ...([root, ...effects].some(isOutage) && { outage: true }),
    title: truncateText(title, textCharsMax),
    detail: truncateText(detail.trim().replace(/\s*\n\s*/g, ' '), textCharsMax),
    remedy: truncateText(withFlag(root.remedy, root), textCharsMax),
    since: new Date(root.sinceMs),
    ...inNamespace(scope),
    ...(service !== undefined && { service }),
    ...(node !== undefined && { node }),
    ...(affects.length > 0 && { affects }),
    ...(crash && { crash }),
    ...(checkedAt && { checkedAt }),
    ...(unknown && { stale: true, unknown }),
  }
}

/** A critical problem of a workload counts as an outage. A problem of the cluster itself does so only if it sets `outage`. */
function isOutage({ outage, severity, scope, unknown }: DatedProblem): boolean {
  return !unknown && (outage ?? (severity === 'critical' && scope !== undefined))
}

function withFlag(text: string, { scope }: DatedProblem): string {
  return withNamespaceFlag(text, inNamespace(scope)?.namespace)
}

/** Leaves out a command that does not fit, because a part of one could be run by mistake. */
export function truncateText(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text
  const start = text.slice(0, charsMax - 1).toWellFormed()
  const cutsCommand = start.split('`').length % 2 === 0
  return `${cutsCommand ? start.replace(/`skein [^`]*$/, '') : start}…`
}

/** Keeps a planned reboot from paging anyone. Its problems become critical if the host stays away. Pure. */
function withRebootsExcused({ view, nowMs }: ProblemContext, found: readonly FoundProblem[]): readonly FoundProblem[] {
  const isAway = (node: string | undefined): boolean => isRebooting(view.node(node ?? ''), nowMs)
  if (![...view.nodes()].some(({ id }) => isAway(id))) return found
  const waitsForHost = (service: string): boolean =>
    [...view.tasksOfService(service)].some((task) => volumeOwnersOfTask(view, task).some(({ node }) => isAway(node)))
  return found.map((problem) => {
    const { severity, kind, node, service, outage } = problem
    const isExcused = service === undefined ? kind === 'node' && isAway(node) : waitsForHost(service)
    return severity === 'critical' && isExcused
      ? { ...problem, severity: 'warning', outage: outage ?? service !== undefined }
      : problem
  })
}
