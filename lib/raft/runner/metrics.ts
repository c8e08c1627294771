import {
  type BasicStatus,
  type ConfState,
  type Entry,
  entriesSizeBytes,
  type ProgressStatus,
  type RaftId,
  type RawNode,
} from '../core/index.js'
import type { RaftDisk } from '../wal/index.js'
import type { Appender } from './disk/appender.js'
import type { Ticker } from './elections/ticker.js'
import type { Applier } from './requests/applier.js'
import type { Proposals } from './requests/proposals.js'
import type { Reader } from './requests/reader.js'
import type { RaftEvents } from './role-events.js'
import type { OutgoingSnapshots } from './snapshots/outgoing-snapshots.js'
import type { Snapshotter } from './snapshots/snapshotter.js'
import type { Contacts } from './status.js'
import { type Summary, Tally } from './summary.js'
import type { Inbox } from './wire/inbox.js'
import type { RaftOutbox } from './wire/outbox.js'
import type { RoundTrips } from './wire/round-trips.js'

type ByPeer = Readonly<Record<string, number>>

/** This peer's current gauges, and its counters and summaries since it was opened. A summary's name ends with its unit. */
export interface RaftRunnerMetrics {
  /** 1 or 0, as is `hasLeader`. */
  readonly isLeader: number
  readonly hasLeader: number
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly lastIndex: number
  readonly voters: number
  readonly learners: number
  /** Time since the last message from the leader; 0 on the leader itself or when no leader is known. */
  readonly leaderContactSeconds: number
  readonly leaderChanges: number
  /** Elections and pre-votes that this peer started. */
  readonly campaigns: number
  readonly leadershipsWon: number
  /** Times this peer stepped down, because of a higher term or a lost quorum. */
  readonly leadershipsLost: number
  /** How late ticks fired because the event loop was busy or the process was suspended. */
  readonly eventLoopLagSeconds: Summary
  readonly ticksMissed: number
  /** Commands and membership changes proposed here. Each ends as committed, refused or unknown. */
  readonly proposals: number
  readonly proposalsCommitted: number
  /** Proposals that definitely did not take effect. */
  readonly proposalsRefused: number
  readonly proposalsUnknown: number
  /** Proposals currently waiting for their result. */
  readonly pendingProposals: number
  /** Time from call to result, for committed proposals. */
  readonly commitSeconds: Summary
  readonly readyBatches: number
  /** Entries and bytes per Ready, counting only Readys with entries to write. */
  readonly readyEntries: Summary
  readonly readyBytes: Summary
  /** Writes to the log, each with one sync. */
  readonly fsyncs: number
  readonly fsyncSeconds: Summary
  readonly entriesWritten: number
  readonly entriesPerFsync: number
  readonly bytesWritten: number
  readonly walSegments: number
  /** Duration of each time slice that applied entries. */
  readonly applySeconds: Summary
  readonly entriesApplied: number
  readonly readsConfirmed: number
  /** Reads that the leader served from its lease. */
  readonly readsByLease: number
  readonly pendingReads: number
  readonly framesSent: number
  readonly messagesSent: number
  /** Frames that the transport did not take. */
  readonly framesRefused: number
  readonly framesReceived: number
  /** Frames that were malformed, from another cluster or of another version. */
  readonly framesDropped: number
  readonly framesOfOtherCluster: number
  readonly framesOfOtherVersion: number
  /** Messages that were misaddressed, named the wrong sender or were invalid. */
  readonly messagesDropped: number
  readonly snapshotsTaken: number
  readonly snapshotsFailed: number
  /** Local snapshot files found damaged while sending. Each is replaced by a new snapshot. */
  readonly snapshotsDamaged: number
  readonly snapshotsSent: number
  readonly snapshotsInstalled: number
  /** Time to write a snapshot durably and, below, to restore a received one. Transfer time is excluded. */
  readonly snapshotSeconds: Summary
  readonly snapshotInstallSeconds: Summary
  /** Applied membership changes. */
  readonly confChanges: number
  readonly learnersPromoted: number
  /** Entries that each follower has not acknowledged. All `peer…` metrics are keyed by raft id and empty except on the leader. */
  readonly peerLagEntries: ByPeer
  readonly peerMatchIndex: ByPeer
  readonly peerNextIndex: ByPeer
  /** 0: probing, 1: replicating, 2: needs a snapshot. */
  readonly peerState: ByPeer
  readonly peerInflightMessages: ByPeer
  /** Smoothed heartbeat round-trip time of the followers that responded in this term. */
  readonly peerRoundTripSeconds: ByPeer
}

/** What the runner itself counts. */
export class RunnerCounts {
  readonly #readyEntries = new Tally()
  readonly #readyBytes = new Tally()
  #raftState: BasicStatus['raftState'] = 'StateFollower'
  readyBatches = 0
  snapshotsInstalled = 0
  readonly installSeconds = new Tally()
  proposals = 0
  confChanges = 0
  learnersPromoted = 0
  campaigns = 0
  leadershipsWon = 0
  leadershipsLost = 0

  get readyEntries(): Summary {
    return this.#readyEntries.summary
  }

  get readyBytes(): Summary {
    return this.#readyBytes.summary
  }

  readyWith(entries: readonly Entry[]): void {
    this.#readyEntries.add(entries.length)
    this.#readyBytes.add(entriesSizeBytes(entries))
  }

  reconfigured(before: ConfState, after: ConfState): void {
    this.confChanges++
    this.learnersPromoted += before.learners.filter((id) => after.voters.includes(id)).length
  }

  /** A single voter campaigns and wins in one step. */
  nowIs(state: BasicStatus['raftState']): void {
    const was = this.#raftState
    if (was === state) return
    this.#raftState = state
    if (state !== 'StateFollower' && was === 'StateFollower') this.campaigns++
    if (state === 'StateLeader') this.leadershipsWon++
    if (was === 'StateLeader') this.leadershipsLost++
  }
}

/** The runner components that supply metrics. */
export interface Counted {
  readonly node: RawNode
  readonly nowMs: number
  readonly isStopped: boolean
  readonly applier: Applier
  readonly appender: Appender
  readonly contacts: Contacts
  readonly roundTrips: RoundTrips
  readonly disk: RaftDisk
  readonly ticker: Ticker
  readonly proposals: Proposals
  readonly reader: Reader
  readonly outbox: RaftOutbox
  readonly outgoing: OutgoingSnapshots
  readonly inbox: Inbox
  readonly snapshotter: Snapshotter
  readonly events: RaftEvents
  readonly counts: RunnerCounts
}

export function metricsOf(parts: Counted): RaftRunnerMetrics {
  const { node, nowMs, applier, appender, contacts, disk, ticker, proposals, reader, outbox, outgoing, inbox, counts } = parts
  const { id, term, lead, commit, progress } = node.status()
  const { appends, entries, bytes, segments } = disk.metrics
  const isLeader = lead === id && !parts.isStopped
  const heardAtMs = isLeader ? undefined : contacts.heardAtMs(lead)
  return {
    isLeader: isLeader ? 1 : 0,
    hasLeader: lead === 0 ? 0 : 1,
    term,
    commitIndex: commit,
    appliedIndex: applier.appliedIndex,
    lastIndex: node.lastIndex(),
    voters: applier.conf.voters.length,
    learners: applier.conf.learners.length,
    leaderContactSeconds: heardAtMs === undefined ? 0 : (nowMs - heardAtMs) / 1_000,
    leaderChanges: parts.events.leaderChanges,
    campaigns: counts.campaigns,
    leadershipsWon: counts.leadershipsWon,
    leadershipsLost: counts.leadershipsLost,
    eventLoopLagSeconds: ticker.lagSeconds,
    ticksMissed: ticker.missed,
    proposals: counts.proposals,
    proposalsCommitted: proposals.committed,
    proposalsRefused: proposals.refused,
    proposalsUnknown: proposals.unknown,
    pendingProposals: proposals.size,
    commitSeconds: proposals.commitSeconds,
    readyBatches: counts.readyBatches,
    readyEntries: counts.readyEntries,
    readyBytes: counts.readyBytes,
    fsyncs: appends,
    fsyncSeconds: appender.fsyncSeconds,
    entriesWritten: entries,
    entriesPerFsync: appends === 0 ? 0 : entries / appends,
    bytesWritten: bytes,
    walSegments: segments,
    applySeconds: applier.applySeconds,
    entriesApplied: applier.appliedEntries,
    readsConfirmed: reader.confirmedCount,
    readsByLease: reader.byLease,
    pendingReads: reader.pending,
    framesSent: outbox.framesSent,
    messagesSent: outbox.messagesSent,
    framesRefused: outbox.framesRefused,
    framesReceived: inbox.framesReceived,
    framesDropped: inbox.framesDropped,
    framesOfOtherCluster: inbox.framesOfOtherCluster,
    framesOfOtherVersion: inbox.framesOfOtherVersion,
    messagesDropped: inbox.messagesDropped,
    snapshotsTaken: parts.snapshotter.taken,
    snapshotsFailed: parts.snapshotter.failures,
    snapshotsDamaged: outgoing.damaged,
    snapshotsSent: outgoing.sent,
    snapshotsInstalled: counts.snapshotsInstalled,
    snapshotSeconds: parts.snapshotter.seconds.summary,
    snapshotInstallSeconds: counts.installSeconds.summary,
    confChanges: counts.confChanges,
    learnersPromoted: counts.learnersPromoted,
    ...metricsOfPeers(id, node.lastIndex(), progress, parts.roundTrips),
  }
}

const stateNumbers = { StateProbe: 0, StateReplicate: 1, StateSnapshot: 2 } as const satisfies Record<
  ProgressStatus['state'],
  number
>

function metricsOfPeers(
  self: RaftId,
  lastIndex: number,
  progress: ReadonlyMap<RaftId, ProgressStatus>,
  roundTrips: RoundTrips,
): Pick<RaftRunnerMetrics, Extract<keyof RaftRunnerMetrics, `peer${string}`>> {
  const others = [...progress].filter(([id]) => id !== self)
  const byPeer = (read: (status: ProgressStatus, id: RaftId) => number | undefined): ByPeer =>
    Object.fromEntries(
      others.flatMap(([id, status]) => {
        const value = read(status, id)
        return value === undefined ? [] : [[String(id), value]]
      }),
    )
  return {
    peerLagEntries: byPeer(({ match }) => lastIndex - match),
    peerMatchIndex: byPeer(({ match }) => match),
    peerNextIndex: byPeer(({ next }) => next),
    peerState: byPeer(({ state }) => stateNumbers[state]),
    peerInflightMessages: byPeer(({ inflight }) => inflight),
    peerRoundTripSeconds: byPeer((_, id) => {
      const ms = roundTrips.ofMs(id)
      return ms === undefined ? undefined : ms / 1_000
    }),
  }
}
