/** Defines the metrics of one Raft member, and collects them from the parts of its runner. */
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
import type { ReadCoordinator } from './requests/reader.js'
import type { RaftEvents } from './role-events.js'
import type { OutgoingSnapshots } from './snapshots/outgoing-snapshots.js'
import type { Snapshotter } from './snapshots/snapshotter.js'
import type { LastContacts } from './status.js'
import { type Summary, SummaryCollector } from './summary.js'
import type { Inbox } from './wire/inbox.js'
import type { RaftOutbox } from './wire/outbox.js'
import type { HeartbeatRoundTrips } from './wire/round-trips.js'

/** One value for each member, keyed by its Raft id. */
type ByPeer = Readonly<Record<string, number>>

/** This peer's current gauges, and its counters and summaries since it was opened. A summary's name ends with its unit. */
export interface RaftRunnerMetrics {
  /** 1 if this peer is the leader, otherwise 0. */
  readonly isLeader: number
  /** 1 if this peer knows a leader, otherwise 0. A value of 0 for longer than an election is an outage. */
  readonly hasLeader: number
  /** The current Raft term. */
  readonly term: number
  /** The index of the last entry that is known to be committed, which means that a majority has it on disk. */
  readonly commitIndex: number
  /** The index of the last entry that this peer has applied. */
  readonly appliedIndex: number
  /** The index of the last entry in this peer's log. */
  readonly lastIndex: number
  /** The number of voters in this peer's active configuration. */
  readonly voters: number
  /** The number of learners in this peer's active configuration. */
  readonly learners: number
  /** Time since the last message from the leader; 0 on the leader itself or when no leader is known. */
  readonly leaderContactSeconds: number
  /** How many times this peer has learned of a new leader. More than one change an hour deserves a look. */
  readonly leaderChanges: number
  /** Elections and pre-votes that this peer started. */
  readonly campaigns: number
  /** Elections that this peer won. */
  readonly leadershipsWon: number
  /** Times this peer stepped down, because of a higher term or a lost quorum. */
  readonly leadershipsLost: number
  /** How late ticks fired because the event loop was busy or the process was suspended. */
  readonly eventLoopLagSeconds: Summary
  /** Ticks that were skipped because the event loop was busy or the process was suspended. */
  readonly ticksMissed: number
  /** Commands and membership changes proposed here. Each ends as committed, refused or unknown. */
  readonly proposals: number
  /** Proposals that were committed. */
  readonly proposalsCommitted: number
  /** Proposals that definitely had no effect: this peer was not the leader or was busy, or they were too large or aborted. */
  readonly proposalsRefused: number
  /** Proposals that ended with ERR_SKEIN_OUTCOME_UNKNOWN, because leadership was lost or the deadline passed. */
  readonly proposalsUnknown: number
  /** Proposals currently waiting for their result. */
  readonly pendingProposals: number
  /** Time from call to result, for committed proposals. */
  readonly commitSeconds: Summary
  /** Batches of work (`Ready` objects) that the core has produced. */
  readonly readyBatches: number
  /** Entries per batch, counting only batches with entries to write. */
  readonly readyEntries: Summary
  /** Bytes of entries per batch, counting only batches with entries to write. */
  readonly readyBytes: Summary
  /** Writes to the log, each with one sync. */
  readonly fsyncs: number
  /** Duration of each write to the log, including its sync. */
  readonly fsyncSeconds: Summary
  /** Entries written to the log. */
  readonly entriesWritten: number
  /** The mean number of entries in one sync. */
  readonly entriesPerFsync: number
  /** Bytes of records written to the log. */
  readonly bytesWritten: number
  /** The current number of log segment files. */
  readonly walSegments: number
  /** Duration of each time slice that applied entries. A slice ends soon after 8 ms. */
  readonly applySeconds: Summary
  /** Entries that this peer has applied. */
  readonly entriesApplied: number
  /** Linearizable reads that a majority confirmed. */
  readonly readsConfirmed: number
  /** Reads that the leader served from its lease. */
  readonly readsByLease: number
  /** Reads currently waiting for confirmation. */
  readonly pendingReads: number
  /** Frames that the transport accepted. A frame holds one or more messages. */
  readonly framesSent: number
  /** Raft messages sent to other peers. */
  readonly messagesSent: number
  /** Frames that the transport did not take, because the connection was missing or full. */
  readonly framesRefused: number
  /** Frames received from other peers. */
  readonly framesReceived: number
  /** Frames that were malformed, from another cluster or of another version. */
  readonly framesDropped: number
  /** Frames dropped because they have another cluster id. They also count in `framesDropped`. */
  readonly framesOfOtherCluster: number
  /** Frames dropped because of an unsupported wire version. They also count in `framesDropped`. */
  readonly framesOfOtherVersion: number
  /** Messages that were misaddressed, named the wrong sender or were invalid. */
  readonly messagesDropped: number
  /** Snapshots that this peer took of its own state. */
  readonly snapshotsTaken: number
  /** Attempts to take a snapshot that failed. */
  readonly snapshotsFailed: number
  /** Local snapshot files found damaged while sending. Each is replaced by a new snapshot. */
  readonly snapshotsDamaged: number
  /** Snapshots sent to other peers. */
  readonly snapshotsSent: number
  /** Snapshots received from a leader and restored. */
  readonly snapshotsInstalled: number
  /** Time from capturing the state until the snapshot file is durable. */
  readonly snapshotSeconds: Summary
  /** Time to restore a received snapshot, excluding its transfer. */
  readonly snapshotInstallSeconds: Summary
  /** Applied membership changes. */
  readonly confChanges: number
  /** Learners that became voters. */
  readonly learnersPromoted: number
  /** Entries that each follower has not acknowledged. All `peer…` metrics are keyed by raft id and empty except on the leader. */
  readonly peerLagEntries: ByPeer
  /** The index of the last entry that each member has acknowledged. */
  readonly peerMatchIndex: ByPeer
  /** The index of the next entry to send to each member. */
  readonly peerNextIndex: ByPeer
  /** 0: probing, 1: replicating, 2: needs a snapshot. */
  readonly peerState: ByPeer
  /** The append messages that each member has not acknowledged yet. */
  readonly peerInflightMessages: ByPeer
  /**
   * The heartbeat round-trip time of the followers that responded in this term, as a moving average with weight 1/8. It includes
   * both event loops, but no disk.
   */
  readonly peerRoundTripSeconds: ByPeer
}

/** What the runner itself counts. */
export class RunnerCounts {
  readonly #readyEntries = new SummaryCollector()
  readonly #readyBytes = new SummaryCollector()
  #raftState: BasicStatus['raftState'] = 'StateFollower'
  readyBatches = 0
  snapshotsInstalled = 0
  readonly installSeconds = new SummaryCollector()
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

  /** Counts a change of role. A sole voter campaigns and wins in one step, so any change from follower counts as a campaign. */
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
export interface RunnerMetricSources {
  readonly node: RawNode
  readonly nowMs: number
  readonly isStopped: boolean
  readonly applier: Applier
  readonly appender: Appender
  readonly contacts: LastContacts
  readonly roundTrips: HeartbeatRoundTrips
  readonly disk: RaftDisk
  readonly ticker: Ticker
  readonly proposals: Proposals
  readonly reader: ReadCoordinator
  readonly outbox: RaftOutbox
  readonly outgoing: OutgoingSnapshots
  readonly inbox: Inbox
  readonly snapshotter: Snapshotter
  readonly events: RaftEvents
  readonly counts: RunnerCounts
}

export function metricsOf(parts: RunnerMetricSources): RaftRunnerMetrics {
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
    proposalsRefused: proposals.rejected,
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
  roundTrips: HeartbeatRoundTrips,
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
