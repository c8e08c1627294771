const HEARTBEAT_MS = 50
const ELECTION_TIMEOUT_MS = 150
const ENTRIES_MAX = 4

export class Raft {
  constructor(host) {
    this.host = host
    this.currentTerm = 0
    this.votedFor = null
    this.log = []
    this.lastIncludedIndex = 0
    this.lastIncludedTerm = 0
    this.snapshot = null
    Object.assign(this, host.load())

    this.role = 'follower'
    this.commitIndex = this.lastIncludedIndex
    this.lastApplied = this.lastIncludedIndex
    this.nextIndex = {}
    this.matchIndex = {}
    if (this.snapshot !== null) host.restore(this.lastIncludedIndex, this.snapshot)

    this.resetElectionTimer()
    setInterval(() => this.replicate(), HEARTBEAT_MS)
  }

  requestVote(args, reply) {
    this.observeTerm(args.term)
    const lastIndex = this.lastLogIndex()
    const lastTerm = this.termAt(lastIndex)
    const isUpToDate = args.lastLogTerm > lastTerm || (args.lastLogTerm === lastTerm && args.lastLogIndex >= lastIndex)
    const isFree = this.votedFor === null || this.votedFor === args.candidateId
    const voteGranted = args.term === this.currentTerm && isFree && isUpToDate
    if (voteGranted) {
      this.votedFor = args.candidateId
      this.persist()
      this.resetElectionTimer()
    }
    reply({ term: this.currentTerm, voteGranted })
  }

  appendEntries(args, reply) {
    const { prevLogIndex, prevLogTerm, entries, leaderCommit } = args
    if (!this.follow(args.term)) return reply({ term: this.currentTerm, success: false })
    const matches = prevLogIndex < this.lastIncludedIndex || this.termAt(prevLogIndex) === prevLogTerm
    if (!matches) return reply({ term: this.currentTerm, success: false })
    for (const [offset, entry] of entries.entries()) {
      const index = prevLogIndex + 1 + offset
      if (index <= this.lastIncludedIndex || this.termAt(index) === entry.term) continue
      this.log.length = index - this.lastIncludedIndex - 1
      this.log.push(entry)
    }
    if (entries.length > 0) this.persist()
    this.commit(Math.min(leaderCommit, prevLogIndex + entries.length))
    reply({ term: this.currentTerm, success: true })
  }

  installSnapshot(args, reply) {
    if (this.follow(args.term) && args.lastIncludedIndex > this.commitIndex) {
      this.compact(args.lastIncludedIndex, args.lastIncludedTerm, args.data)
      this.commitIndex = this.lastApplied = args.lastIncludedIndex
      this.host.restore(args.lastIncludedIndex, args.data)
    }
    reply({ term: this.currentTerm })
  }

  clientRequest(command) {
    if (this.role !== 'leader') return
    this.log.push({ term: this.currentTerm, command })
    this.persist()
    this.replicate()
  }

  takeSnapshot(index, data) {
    this.compact(index, this.termAt(index), data)
  }

  startElection() {
    this.role = 'candidate'
    this.currentTerm++
    this.votedFor = this.host.id
    this.persist()
    const votes = new Set([this.host.id])
    const lastLogIndex = this.lastLogIndex()
    const args = { term: this.currentTerm, candidateId: this.host.id, lastLogIndex, lastLogTerm: this.termAt(lastLogIndex) }
    for (const peer of this.host.peers) {
      this.host.call(peer, 'requestVote', args, (results) => {
        this.observeTerm(results.term)
        if (this.role !== 'candidate' || this.currentTerm !== args.term) return
        if (results.voteGranted) votes.add(peer)
        if (this.isMajority(votes.size)) this.becomeLeader()
      })
    }
  }

  becomeLeader() {
    this.role = 'leader'
    for (const peer of this.host.peers) {
      this.nextIndex[peer] = this.lastLogIndex() + 1
      this.matchIndex[peer] = 0
    }
    this.replicate()
  }

  replicate() {
    if (this.role === 'leader') for (const peer of this.host.peers) this.replicateTo(peer)
  }

  replicateTo(peer) {
    const { currentTerm: term, lastIncludedIndex, lastIncludedTerm } = this
    const leaderId = this.host.id
    const prevLogIndex = this.nextIndex[peer] - 1
    if (prevLogIndex < lastIncludedIndex) {
      const args = { term, leaderId, lastIncludedIndex, lastIncludedTerm, data: this.snapshot }
      this.host.call(peer, 'installSnapshot', args, (results) => {
        if (this.stillLeads(term, results)) this.acknowledge(peer, lastIncludedIndex)
      })
      return
    }
    const entries = this.log.slice(prevLogIndex - lastIncludedIndex).slice(0, ENTRIES_MAX)
    const args = { term, leaderId, prevLogIndex, prevLogTerm: this.termAt(prevLogIndex), entries, leaderCommit: this.commitIndex }
    this.host.call(peer, 'appendEntries', args, (results) => {
      if (!this.stillLeads(term, results)) return
      if (results.success) this.acknowledge(peer, prevLogIndex + entries.length)
      else if (this.nextIndex[peer] === prevLogIndex + 1 && prevLogIndex > 0) {
        this.nextIndex[peer]--
        this.replicateTo(peer)
      }
    })
  }

  stillLeads(term, results) {
    this.observeTerm(results.term)
    return this.role === 'leader' && this.currentTerm === term
  }

  acknowledge(peer, index) {
    this.matchIndex[peer] = Math.max(this.matchIndex[peer], index)
    this.nextIndex[peer] = this.matchIndex[peer] + 1
    for (let n = this.lastLogIndex(); n > this.commitIndex; n--) {
      const copies = 1 + this.host.peers.filter((other) => this.matchIndex[other] >= n).length
      if (this.isMajority(copies) && this.termAt(n) === this.currentTerm) this.commit(n)
    }
  }

  commit(index) {
    this.commitIndex = Math.max(this.commitIndex, index)
    while (this.lastApplied < this.commitIndex) {
      this.lastApplied++
      this.host.apply(this.lastApplied, this.entryAt(this.lastApplied).command)
    }
  }

  compact(index, term, data) {
    this.log = this.termAt(index) === term ? this.log.slice(index - this.lastIncludedIndex) : []
    this.lastIncludedIndex = index
    this.lastIncludedTerm = term
    this.snapshot = data
    this.persist()
  }

  observeTerm(term) {
    if (term <= this.currentTerm) return
    this.currentTerm = term
    this.votedFor = null
    this.role = 'follower'
    this.persist()
  }

  follow(term) {
    this.observeTerm(term)
    if (term < this.currentTerm) return false
    this.role = 'follower'
    this.resetElectionTimer()
    return true
  }

  persist() {
    const { currentTerm, votedFor, log, lastIncludedIndex, lastIncludedTerm, snapshot } = this
    this.host.store({ currentTerm, votedFor, log, lastIncludedIndex, lastIncludedTerm, snapshot })
  }

  resetElectionTimer() {
    clearTimeout(this.electionTimer)
    this.electionTimer = setTimeout(
      () => {
        this.resetElectionTimer()
        if (this.role !== 'leader') this.startElection()
      },
      ELECTION_TIMEOUT_MS * (1 + Math.random()),
    )
  }

  isMajority(count) {
    return count > (this.host.peers.length + 1) / 2
  }

  lastLogIndex() {
    return this.lastIncludedIndex + this.log.length
  }

  entryAt(index) {
    return this.log[index - this.lastIncludedIndex - 1]
  }

  termAt(index) {
    return index === this.lastIncludedIndex ? this.lastIncludedTerm : this.entryAt(index)?.term
  }
}
