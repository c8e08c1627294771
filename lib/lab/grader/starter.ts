/** The file that `skein lab new` writes. With the paper, it must be enough to finish the work. */
export const starterSource = `// Your Raft. Fill in each TODO from Figure 2 of the extended Raft paper, "In Search of an Understandable
// Consensus Algorithm", and from Figure 13 for snapshots. Then run:
//
//   skein lab check THIS_FILE
//
// The stages are 1 election, 2 replication, 3 persistence and 4 snapshots. Each TODO names its stage.
//
// The grader makes one object for each of three or five servers. It calls the constructor and five methods:
// requestVote, appendEntries, installSnapshot, clientRequest and takeSnapshot. All else is yours to change.
//
//   host.id                      this server's number, from 1
//   host.peers                   the numbers of the other servers
//   host.call(peer, method, args, onReply)
//                                sends an RPC. The peer runs method(args, reply). When it calls reply(results),
//                                onReply(results) runs here, some time later.
//   host.store(state)            replaces all that is on this server's disk, at once and atomically
//   host.load()                  returns what was last stored, or null
//   host.apply(index, command)   gives a committed entry to the state machine, in the order of the log
//   host.restore(index, data)    replaces the state machine with a snapshot
//
// - Requests and replies can be lost, late, out of order or duplicated. So onReply can run never, once or
//   several times, and also many terms later.
// - From stage 3 on, a server can crash between any two lines. It restarts as a new object, with its disk and
//   an empty state machine.
// - Messages and stored state are copied as JSON. Keep the paper's field names, and add any that you like.
// - setTimeout, setInterval, Date.now and Math.random are simulated. console.log appears in a failure's story.
// - Use no promises and no async functions, and keep all state in the object.

const HEARTBEAT_MS = 50
const ELECTION_TIMEOUT_MS = 150 // each timeout is drawn between this and twice this
const ENTRIES_MAX = 4 // in one appendEntries; any number works

export class Raft {
  constructor(host) {
    this.host = host

    // Persistent state. A failure's story shows the fields that have these names.
    this.currentTerm = 0
    this.votedFor = null
    this.log = [] // entries { term, command }; the first index is 1, so use the helpers below
    this.lastIncludedIndex = 0 // the log begins after this index; 0 until there is a snapshot
    this.lastIncludedTerm = 0
    this.snapshot = null // the state machine's data

    // Volatile state
    this.role = 'follower' // or 'candidate' or 'leader'
    this.commitIndex = 0
    this.lastApplied = 0
    this.nextIndex = {} // on the leader, by peer
    this.matchIndex = {}

    // TODO 3: take the persistent state from host.load().
    // TODO 4: if there is a snapshot, pass it to host.restore(), and go on from its index.

    this.resetElectionTimer()
    setInterval(() => {
      if (this.role === 'leader') for (const peer of host.peers) this.replicateTo(peer)
    }, HEARTBEAT_MS)
  }

  // RPC. args: { term, candidateId, lastLogIndex, lastLogTerm }. Results: { term, voteGranted }.
  requestVote(args, reply) {
    // TODO 1: follow a newer term, and grant at most one vote in a term (§5.1, §5.2).
    // TODO 2: grant it only to a log that is at least as up-to-date as this one (§5.4.1).
    reply({ term: this.currentTerm, voteGranted: false })
  }

  // RPC. args: { term, leaderId, prevLogIndex, prevLogTerm, entries, leaderCommit }. Results: { term, success }.
  appendEntries(args, reply) {
    // TODO 1: refuse an old term. Otherwise follow this leader.
    // TODO 2: steps 2 to 5 of Figure 2. Then apply what is committed.
    // TODO 4: prevLogIndex can lie before the snapshot. Entries up to the snapshot are committed, so they match.
    reply({ term: this.currentTerm, success: false })
  }

  // RPC. args: { term, leaderId, lastIncludedIndex, lastIncludedTerm, data }. Results: { term }.
  // A snapshot travels whole, so there is no offset and no done.
  installSnapshot(args, reply) {
    // TODO 4: Figure 13. The snapshot can be older than what this server already has.
    reply({ term: this.currentTerm })
  }

  // A client's command, which is a string. The client has its response when the entry is applied.
  clientRequest(command) {
    // TODO 2: a leader appends the command, and replicates it. Other servers ignore it.
  }

  // The state machine has applied the log through index, and data is its state.
  takeSnapshot(index, data) {
    // TODO 4: keep the snapshot, and discard the log through index.
  }

  startElection() {
    // TODO 1: become a candidate (§5.2), and ask each peer:
    //   this.host.call(peer, 'requestVote', args, (results) => { ... })
    // With the votes of a majority, become the leader. A no-op entry { term, command: null } is allowed, not needed.
  }

  replicateTo(peer) {
    // TODO 1: send a heartbeat, and step down if the reply has a newer term:
    //   this.host.call(peer, 'appendEntries', args, (results) => { ... })
    // TODO 2: send up to ENTRIES_MAX entries from nextIndex. Update nextIndex, matchIndex and commitIndex (§5.3, §5.4.2).
    // TODO 4: send installSnapshot if those entries have been discarded.
  }

  persist() {
    // TODO 3: pass the persistent state to host.store(). Call this after each change, before you send or reply.
  }

  resetElectionTimer() {
    clearTimeout(this.electionTimer)
    this.electionTimer = setTimeout(() => {
      this.resetElectionTimer()
      if (this.role !== 'leader') this.startElection()
    }, ELECTION_TIMEOUT_MS * (1 + Math.random()))
  }

  lastLogIndex() {
    return this.lastIncludedIndex + this.log.length
  }

  // Undefined if the log has no such entry.
  entryAt(index) {
    return this.log[index - this.lastIncludedIndex - 1]
  }

  // Also knows the term of the snapshot's last entry, and gives 0 for index 0 while there is no snapshot.
  termAt(index) {
    return index === this.lastIncludedIndex ? this.lastIncludedTerm : this.entryAt(index)?.term
  }
}
`
