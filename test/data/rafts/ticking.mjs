// A correct Raft in a production style: a tick and Date.now, long timeouts, pre-vote, leader stickiness, check-quorum, a no-op,
// pipelined batches, stepping back by term, replies after a gathered write, and entries applied from the tick.
export default class {
  #disk
  constructor(host) {
    this.host = host
    this.#disk = host.load() ?? { term: 0, vote: 0, offset: 0, entries: [{ term: 0 }], data: null }
    this.mode = 'follower'
    this.committed = this.applied = this.#disk.offset
    if (this.applied > 0) host.restore(this.applied, this.#disk.data)
    this.heardAt = 0
    this.waiting = []
    this.postpone()
    setInterval(() => this.tick(), 25).unref()
  }
  get last() { return this.#disk.offset + this.#disk.entries.length - 1 }
  at(index) { return this.#disk.entries[index - this.#disk.offset] }
  get quorum() { return this.host.peers.length / 2 + 1 }
  postpone() { this.deadline = Date.now() + 500 + Math.floor(Math.random() * 500) }
  save() { this.host.store(this.#disk) }
  afterWrite(act) {
    if (this.waiting.push(act) > 1) return
    setTimeout(() => {
      this.save()
      for (const each of this.waiting.splice(0)) each()
    }, 2)
  }
  tick() {
    while (this.applied < this.committed) {
      const { command } = this.at(++this.applied)
      if (typeof command === 'string') this.host.apply(this.applied, command)
    }
    if (this.mode !== 'leader') {
      if (Date.now() >= this.deadline) this.poll()
    } else if (Date.now() >= this.deadline) {
      if (this.active.size + 1 < this.quorum) this.mode = 'follower'
      this.active = new Set()
      this.postpone()
    } else if (Date.now() >= this.beatAt) this.broadcast()
  }
  see(term) {
    if (term <= this.#disk.term) return
    Object.assign(this.#disk, { term, vote: 0 })
    this.mode = 'follower'
    this.heardAt = 0
    this.postpone()
  }
  ask(method, term, onWin) {
    const ballot = (this.ballot = new Set([this.host.id]))
    const [mode, ownTerm] = [this.mode, this.#disk.term]
    for (const peer of this.host.peers)
      this.host.call(peer, method, { term, candidateId: this.host.id, lastLogIndex: this.last, lastLogTerm: this.at(this.last).term }, (r) => {
        this.see(r.term)
        if (ballot === this.ballot && mode === this.mode && ownTerm === this.#disk.term && r.voteGranted && ballot.add(peer).size >= this.quorum) onWin()
      })
  }
  poll() {
    this.mode = 'polling'
    this.postpone()
    this.ask('preVote', this.#disk.term + 1, () => {
      Object.assign(this.#disk, { term: this.#disk.term + 1, vote: this.host.id })
      this.mode = 'candidate'
      this.postpone()
      this.ask('requestVote', this.#disk.term, () => this.lead())
      this.save()
    })
  }
  get hasLeader() { return this.mode === 'leader' || Date.now() - this.heardAt < 500 }
  isFit({ lastLogTerm, lastLogIndex }) { return (lastLogTerm - this.at(this.last).term || lastLogIndex - this.last) >= 0 }
  preVote(args) {
    return { term: this.#disk.term, voteGranted: args.term > this.#disk.term && !this.hasLeader && this.isFit(args) }
  }
  requestVote(args, reply) {
    if (this.hasLeader) return
    this.see(args.term)
    const { term, vote } = this.#disk
    const voteGranted = args.term === term && (vote === 0 || vote === args.candidateId) && this.isFit(args)
    if (voteGranted) {
      this.#disk.vote = args.candidateId
      this.postpone()
    }
    this.afterWrite(() => reply({ term, voteGranted }))
  }
  lead() {
    console.log('leading', this.#disk.term, new Date())
    this.mode = 'leader'
    this.active = new Set()
    this.postpone()
    this.progress = new Map(this.host.peers.map((peer) => [peer, { next: this.last + 1, match: 0 }]))
    this.clientRequest({ type: 'noop' })
  }
  clientRequest(command) {
    if (this.mode !== 'leader') return false
    this.#disk.entries.push({ term: this.#disk.term, command })
    this.broadcast()
    this.save()
    return true
  }
  broadcast() {
    this.beatAt = Date.now() + 100
    for (const peer of this.host.peers) this.send(peer)
  }
  send(peer) {
    const { term, offset, entries: all, data } = this.#disk
    const progress = this.progress.get(peer)
    const onReply = (r) => {
      this.see(r.term)
      if (this.mode !== 'leader' || this.#disk.term !== term) return
      this.active.add(peer)
      if (r.success) progress.match = Math.max(progress.match, r.matchIndex)
      progress.next = Math.max(progress.match + 1, r.success ? progress.next : Math.min(progress.next, r.retryFrom))
      const index = [this.last, ...[...this.progress.values()].map(({ match }) => match)].sort((a, b) => b - a)[this.quorum - 1]
      if (index > this.committed && this.at(index).term === term) this.committed = index
      if (progress.next <= this.last) this.send(peer)
    }
    if (progress.next <= offset) {
      progress.next = offset + 1
      return this.host.call(peer, 'installSnapshot', { term, lastIncludedIndex: offset, lastIncludedTerm: all[0].term, data }, onReply)
    }
    const prevLogIndex = progress.next - 1
    const entries = all.slice(progress.next - offset, progress.next - offset + 64)
    progress.next += entries.length
    this.host.call(peer, 'appendEntries', { term, prevLogIndex, prevLogTerm: this.at(prevLogIndex).term, entries, leaderCommit: this.committed }, onReply)
  }
  obeys(args, reply) {
    this.see(args.term)
    if (args.term < this.#disk.term) return reply({ term: this.#disk.term, success: false, retryFrom: 1 })
    this.mode = 'follower'
    this.heardAt = Date.now()
    this.postpone()
    return true
  }
  appendEntries(args, reply) {
    if (!this.obeys(args, reply)) return
    const { term, prevLogIndex } = args
    const disk = this.#disk
    const answer = (results) => this.afterWrite(() => disk.term === term && reply({ term, ...results }))
    if (prevLogIndex < this.committed) return answer({ success: true, matchIndex: this.committed })
    if (prevLogIndex > this.last) return answer({ success: false, retryFrom: this.last + 1 })
    if (this.at(prevLogIndex).term !== args.prevLogTerm) {
      let retryFrom = prevLogIndex
      while (retryFrom > this.committed + 1 && this.at(retryFrom - 1).term === this.at(prevLogIndex).term) retryFrom--
      disk.entries.length = prevLogIndex - disk.offset
      return answer({ success: false, retryFrom })
    }
    const fresh = args.entries.findIndex((entry, at) => this.at(prevLogIndex + 1 + at)?.term !== entry.term)
    if (fresh >= 0) disk.entries.splice(prevLogIndex + 1 + fresh - disk.offset, Infinity, ...args.entries.slice(fresh))
    const matchIndex = prevLogIndex + args.entries.length
    this.committed = Math.max(this.committed, Math.min(args.leaderCommit, matchIndex))
    answer({ success: true, matchIndex })
  }
  installSnapshot(args, reply) {
    if (!this.obeys(args, reply)) return
    const { term, lastIncludedIndex: index, lastIncludedTerm, data } = args
    if (index > this.committed) {
      if (this.at(index)?.term !== lastIncludedTerm) {
        Object.assign(this.#disk, { offset: index, entries: [{ term: lastIncludedTerm }], data })
        this.host.restore((this.applied = index), data)
      }
      this.committed = index
    }
    this.afterWrite(() => this.#disk.term === term && reply({ term, success: true, matchIndex: index }))
  }
  takeSnapshot(index, data) {
    Object.assign(this.#disk, { entries: this.#disk.entries.slice(index - this.#disk.offset), offset: index, data })
    this.save()
  }
}
