/** The reason codes of the findings of `skein doctor`, the cluster health check, and the message for each. */

import { listSome } from '../../base/text/list-some.js'
import { describeStall } from '../nodes/stalled-disk.js'
import type { HostReason } from './host.js'

/**
 * One thing that a check of `doctor` has found. `nodes` and `services` hold names, and `more` counts what a list omits. `why`, `text`
 * and `details` are for people to read. Later releases may add codes.
 */
export type FindingReason =
  | { readonly code: 'unchecked'; readonly why: string }
  /** The cluster has no quorum, or would lose it. */
  | { readonly code: 'quorum-at-risk'; readonly reachable: number; readonly voters: number; readonly needed: number }
  | { readonly code: 'links-unchecked' | 'no-leader' | 'no-measurements' }
  | { readonly code: NodeFindingCode; readonly nodes: readonly string[] }
  | { readonly code: 'single-manager-reachable'; readonly nodes: readonly string[]; readonly manager: string }
  /** For `limit-exceeded`, the finding's `check` says what was measured. */
  | {
      readonly code: 'nodes-unreachable' | 'limit-exceeded' | 'runtime-end-of-life' | 'mtu-too-large' | 'no-live-restore'
      readonly nodes: readonly string[]
      readonly details: readonly string[]
    }
  | { readonly code: 'managers-partitioned'; readonly nodes: readonly string[]; readonly text: string }
  | {
      readonly code: 'mixed-releases'
      readonly releases: readonly { readonly version: string; readonly nodes: readonly string[] }[]
    }
  | { readonly code: 'level-held'; readonly level: number }
  | { readonly code: 'route-certificates'; readonly details: readonly string[] }
  | { readonly code: 'host-problem'; readonly nodes: readonly string[]; readonly problem: HostReason; readonly text: string }
  | { readonly code: 'tasks-missing'; readonly service: string; readonly running: number; readonly desired: number }
  | { readonly code: 'more-tasks-missing' | 'more-problems-listed'; readonly services: readonly string[] }
  | { readonly code: 'tasks-not-ready'; readonly service: string; readonly ready: number; readonly running: number }
  /** The first two concern stored images and files. */
  | { readonly code: 'no-replica' | 'single-replica' | 'not-backed-up'; readonly names: readonly string[]; readonly more: number }
  | { readonly code: 'copy-failed'; readonly volumes: readonly string[]; readonly why: string }
  | { readonly code: 'more-copies-failed'; readonly more: number }
  /** `problem` is an id in the list of problems. */
  | { readonly code: 'schedule-missed' | 'problem-listed'; readonly problem: string; readonly text: string }
  /** A snapshot or a backup has paused tasks for long, or lacks disk space. */
  | { readonly code: 'backup-cost'; readonly problem: string; readonly text: string }

/** The findings of `doctor` that only name nodes. */
export type NodeFindingCode =
  | 'nodes-down'
  | 'nodes-not-ready'
  | 'nodes-not-reporting'
  | 'nodes-not-registered'
  | 'nodes-unmeasured'
  | 'dials-untried'
  | 'renewal-pending'
  | 'certificates-expired'
  | 'clocks-uncompared'
  | 'datagrams-blocked'
  | 'disks-stalled'
  | 'no-manager-reachable'

export function describeFindingReason(reason: FindingReason): string {
  switch (reason.code) {
    case 'unchecked':
      return `not checked: ${reason.why}`
    case 'quorum-at-risk':
      return describeQuorum(reason)
    case 'links-unchecked':
      return 'not checked whether the others reach each other'
    case 'no-leader':
      return 'their states are not known without a leader'
    case 'no-measurements':
      return 'not known of any node'
    case 'nodes-down':
      return `${nodesAre(reason.nodes)} down`
    case 'nodes-not-ready':
      return `${nodesAre(reason.nodes)} not ready`
    case 'nodes-not-reporting':
      return `${nodesAre(reason.nodes)} yet to report`
    case 'nodes-not-registered':
      return `${nodesAre(reason.nodes)} yet to register`
    case 'nodes-unmeasured':
      return `not known of ${listSome(reason.nodes)}`
    case 'dials-untried':
      return `not every connection was tested for ${listSome(reason.nodes)}`
    case 'renewal-pending':
      return `${listSome(reason.nodes)} must renew for a new root`
    case 'certificates-expired':
      return `the certificate has expired on ${listSome(reason.nodes)}`
    case 'clocks-uncompared':
      return `not compared yet with ${listSome(reason.nodes)}`
    case 'datagrams-blocked':
      return `blocked at ${listSome(reason.nodes)}`
    case 'disks-stalled':
      return describeStall(reason.nodes)
    case 'no-manager-reachable':
      return `${listSome(reason.nodes)} cannot open a new connection to any manager`
    case 'single-manager-reachable':
      return `${listSome(reason.nodes)} cannot connect to any manager except ${reason.manager}`
    case 'nodes-unreachable':
    case 'limit-exceeded':
    case 'runtime-end-of-life':
    case 'mtu-too-large':
    case 'no-live-restore':
    case 'route-certificates':
      return listSome(reason.details)
    case 'managers-partitioned':
    case 'schedule-missed':
    case 'backup-cost':
    case 'problem-listed':
      return reason.text
    case 'mixed-releases':
      return reason.releases.map(({ version, nodes }) => `${version} on ${listSome(nodes)}`).join(', ')
    case 'level-held':
      // An operator keeps the cluster on an older feature set, so that a downgrade stays possible.
      return `feature level ${reason.level} is held`
    case 'host-problem':
      return `on ${listSome(reason.nodes)}, ${reason.text}`
    case 'tasks-missing':
      return `${reason.service} runs ${reason.running} of ${reason.desired}`
    case 'more-tasks-missing':
      return `${listSome(reason.services)} also lack tasks`
    case 'more-problems-listed':
      return `there are more problems with ${listSome(reason.services)}`
    case 'tasks-not-ready':
      return `${reason.service} has ${reason.ready} of ${reason.running} tasks ready`
    case 'no-replica':
      return `no node that is up holds ${partialList(reason)}`
    case 'single-replica':
      return `only one node holds ${partialList(reason)}`
    case 'not-backed-up':
      return `no off-site backup holds ${partialList(reason)}`
    case 'copy-failed':
      return `the last scheduled snapshot of ${reason.volumes.join(', ')} has failed: ${reason.why}`
    case 'more-copies-failed':
      return `${reason.more} more have failed`
  }
}

export function describeQuorum({ reachable, voters, needed }: Record<'reachable' | 'voters' | 'needed', number>): string {
  return `${reachable} of ${voters} managers respond, and ${needed} ${needed === 1 ? 'is' : 'are'} needed`
}

function nodesAre(nodes: readonly string[]): string {
  return `${listSome(nodes)} ${nodes.length === 1 ? 'is' : 'are'}`
}

function partialList({ names, more }: { readonly names: readonly string[]; readonly more: number }): string {
  return listSome(names, { max: names.length, total: names.length + more })
}
