// Interpreter for etcd-io/raft testdata/*.txt ("rafttest" command language) against any JS/TS core with an
// etcd-like RawNode. Compares SEMANTIC output only: log lines (DEBUG/INFO/WARN/...) are dropped on both sides.
//   node run.mjs --core ./dist/PATH/module.js [--mode strict|state] [-v] <file-or-dir>...
// strict: every Ready/Message/Entry/status/raft-state/raft-log line, in order (message-for-message equality)
// state : ignores messages, delivery order and Ready boundaries; per command compares, for every node, the last
//         SoftState, the last HardState, all persisted Entries, all CommittedEntries, applied snapshots, plus the
//         output of raft-state, status, raft-log, compact and error strings.
import fs from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { classify, parseFile } from './parse.mjs'

const argv = process.argv.slice(2)
let corePath = '',
  mode = 'strict',
  verbose = false
const paths = []
while (argv.length) {
  const a = argv.shift()
  if (a === '--core') corePath = path.resolve(argv.shift())
  else if (a === '--mode') mode = argv.shift()
  else if (a === '-v') verbose = true
  else paths.push(a)
}
const core = await import(pathToFileURL(corePath))
const { RawNode, ErrCompacted, ErrUnavailable, APPEND_THREAD, APPLY_THREAD, limitSize, decodeCC } = core
const isLocalTarget = (id) => id === APPEND_THREAD || id === APPLY_THREAD

// ---- the harness's own stable storage (etcd raft.MemoryStorage + "latest snapshot from history" override)
class MemStorage {
  constructor() {
    this.hs = null
    this.snap = {
      index: 0,
      term: 0,
      confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    }
    this.ents = [{ index: 0, term: 0 }]
    this.history = null
  }
  initialState() {
    return { hardState: this.hs, confState: this.snap.confState }
  }
  firstIndex() {
    return this.ents[0].index + 1
  }
  lastIndex() {
    return this.ents[0].index + this.ents.length - 1
  }
  term(i) {
    const o = this.ents[0].index
    if (i < o) throw ErrCompacted
    if (i - o >= this.ents.length) throw ErrUnavailable
    return this.ents[i - o].term
  }
  entries(lo, hi, max) {
    const o = this.ents[0].index
    if (lo <= o) throw ErrCompacted
    if (hi > this.lastIndex() + 1) throw new Error('out of bound')
    if (this.ents.length === 1) throw ErrUnavailable
    return limitSize(this.ents.slice(lo - o, hi - o), max)
  }
  snapshot() {
    return this.history[this.history.length - 1]
  }
  setHardState(h) {
    this.hs = h
  }
  applySnapshot(s) {
    if (this.snap.index !== 0 && this.snap.index >= s.index)
      throw Object.assign(new Error('requested index is older than the existing snapshot'), { code: 'ERR_SNAP_OUT_OF_DATE' })
    this.snap = s
    this.ents = [{ index: s.index, term: s.term }]
  }
  compact(i) {
    const o = this.ents[0].index
    if (i <= o) throw ErrCompacted
    if (i > this.lastIndex()) throw new Error('compact out of bound')
    this.ents = [{ index: i, term: this.ents[i - o].term }, ...this.ents.slice(i - o + 1)]
  }
  append(es) {
    if (!es.length) return
    const first = this.firstIndex(),
      last = es[0].index + es.length - 1
    if (last < first) return
    if (first > es[0].index) es = es.slice(first - es[0].index)
    const off = es[0].index - this.ents[0].index
    if (this.ents.length < off) throw new Error('missing log entry')
    this.ents = this.ents.slice(0, off).concat(es)
  }
}
// ---- etcd's Describe* formats
const q = (b) =>
  `"${[...Buffer.from(b ?? '')].map((c) => (c === 34 ? '\\"' : c === 92 ? '\\\\' : c >= 32 && c < 127 ? String.fromCharCode(c) : c === 10 ? '\\n' : `\\x${c.toString(16).padStart(2, '0')}`)).join('')}"`
const tgt = (id) =>
  id === 0 ? 'None' : id === APPEND_THREAD ? 'AppendThread' : id === APPLY_THREAD ? 'ApplyThread' : id.toString(16)
const dEnt = (e) => {
  const f =
    e.type === 'EntryNormal' || !e.type
      ? q(e.data)
      : decodeCC(e)
          .changes.map((c) => c.type + c.nodeId)
          .join(' ')
  return `${e.term}/${e.index} ${e.type || 'EntryNormal'}${f ? ` ${f}` : ''}`
}
const arr = (a) => `[${(a ?? []).join(' ')}]`
const dSnap = (s) =>
  `Index:${s.index} Term:${s.term} ConfState:Voters:${arr(s.confState.voters)} VotersOutgoing:${arr(s.confState.votersOutgoing)} Learners:${arr(s.confState.learners)} LearnersNext:${arr(s.confState.learnersNext)} AutoLeave:${!!s.confState.autoLeave}`
const dHS = (h) => `Term:${h.term}${h.vote ? ` Vote:${h.vote}` : ''} Commit:${h.commit}`
const dMsg = (m, ind = '') => {
  const o = [
    `${ind}${tgt(m.from)}->${tgt(m.to)} ${m.type} Term:${m.term} Log:${m.logTerm}/${m.index}${m.reject ? ` Rejected (Hint: ${m.rejectHint})` : ''}${m.commit ? ` Commit:${m.commit}` : ''}${m.vote ? ` Vote:${m.vote}` : ''}`,
  ]
  if (m.entries.length === 1) o[0] += ` Entries:[${dEnt(m.entries[0])}]`
  else if (m.entries.length > 1) {
    o[0] += ' Entries:['
    for (const e of m.entries) o.push(`${ind}  ${dEnt(e)}`)
    o.push(`${ind}]`)
  }
  if (m.snapshot?.index) o.push(`${ind}  Snapshot: ${dSnap(m.snapshot)}`)
  if (m.responses.length) {
    o[o.length - 1] += ' Responses:['
    for (const r of m.responses) o.push(...dMsg(r, `${ind}  `))
    o.push(`${ind}]`)
  }
  return o
}
const emptyHS = (h) => !h || (!h.term && !h.vote && !h.commit)

class Env {
  constructor() {
    this.nodes = []
    this.msgs = []
    this.quiet = false
    this.out = []
    this.ind = ''
    this.rec = null
  }
  w(...ls) {
    for (const l of ls) this.out.push(this.ind + l)
  }
  indent(f) {
    const o = this.ind
    this.ind += '  '
    try {
      f()
    } finally {
      this.ind = o
    }
  }
  recordState(id, k, v) {
    this.rec[id] ??= { soft: null, hard: null, ents: [], committed: [], snaps: [] }
    const r = this.rec[id]
    if (k === 'soft' || k === 'hard') r[k] = v
    else r[k].push(v)
  }
  handle(d) {
    this.out = []
    this.ind = ''
    this.rec = {}
    let quiet = this.quiet
    try {
      const first = () => +d.args[0].key - 1,
        idxs = () => d.args.filter((a) => !a.vals.length).map((a) => +a.key - 1),
        arg = (k) => d.args.find((a) => a.key === k)?.vals
      switch (d.cmd) {
        case 'add-nodes':
          this.addNodes(d)
          break
        case 'campaign':
          this.nodes[first()].rn.campaign()
          break
        case 'compact':
          this.nodes[first()].st.compact(+d.args[1].key)
          this.raftLog(first())
          break
        case 'deliver-msgs': {
          const rs = []
          let typ = null
          for (const a of d.args) {
            if (!a.vals.length) rs.push({ id: +a.key })
            for (const v of a.vals) {
              if (a.key === 'drop') rs.push({ id: +v, drop: true })
              else if (a.key === 'type') typ = v
            }
          }
          if (this.deliver(typ, rs) === 0) this.w('no messages')
          break
        }
        case 'process-ready':
          this.each(idxs(), 'handling Ready', (i) => this.processReady(i))
          break
        case 'process-append-thread':
          this.each(idxs(), 'processing append thread', (i) => this.appendThread(i))
          break
        case 'process-apply-thread':
          this.each(idxs(), 'processing apply thread', (i) => this.applyThread(i))
          break
        case 'log-level':
          this.quiet = quiet = d.args[0].key.toLowerCase() === 'none'
          break
        case 'raft-log':
          this.raftLog(first())
          break
        case 'raft-state':
          for (const n of this.nodes) {
            const s = n.rn.status(),
              v = s.config.voters.includes(s.id) || s.config.votersOutgoing.includes(s.id)
            this.w(`${s.id}: ${s.raftState} ${v ? '(Voter)' : '(Non-Voter)'} Term:${s.term} Lead:${s.lead}`)
          }
          break
        case 'status': {
          const s = this.nodes[first()].rn.status()
          for (const id of [...s.progress.keys()].sort((a, b) => a - b)) {
            const p = s.progress.get(id)
            this.w(
              `${id}: ${p.state} match=${p.match} next=${p.next}${p.isLearner ? ' learner' : ''}${p.paused ? ' paused' : ''}${p.pendingSnapshot > 0 ? ` pendingSnap=${p.pendingSnapshot}` : ''}${p.recentActive ? '' : ' inactive'}${p.inflight > 0 ? ` inflight=${p.inflight}${p.inflightFull ? '[full]' : ''}` : ''}`,
            )
          }
          break
        }
        case 'set-randomized-election-timeout':
          this.nodes[first()].rn.setRandomizedElectionTimeout(+arg('timeout')[0])
          break
        case 'stabilize': {
          if (arg('log-level')) quiet = arg('log-level')[0].toLowerCase() === 'none'
          this.stabilize(idxs())
          break
        }
        case 'tick-election':
          for (let i = 0, n = this.nodes[first()]; i < n.cfg.electionTick; i++) n.rn.tick()
          break
        case 'tick-heartbeat':
          for (let i = 0, n = this.nodes[first()]; i < n.cfg.heartbeatTick; i++) n.rn.tick()
          break
        case 'transfer-leadership':
          this.nodes[+arg('from')[0] - 1].rn.transferLeader(+arg('to')[0])
          break
        case 'forget-leader':
          this.nodes[first()].rn.forgetLeader()
          break
        case 'send-snapshot': {
          const [f, t] = idxs(),
            n = this.nodes[f],
            m = {
              type: 'MsgSnap',
              from: f + 1,
              to: t + 1,
              term: n.rn.status().term,
              logTerm: 0,
              index: 0,
              entries: [],
              commit: 0,
              vote: 0,
              snapshot: n.st.snapshot(),
              reject: false,
              rejectHint: 0,
              context: null,
              responses: [],
            }
          this.msgs.push(m)
          this.w(...dMsg(m))
          break
        }
        case 'propose':
          this.nodes[first()].rn.propose(Buffer.from(d.args[1].key))
          break
        case 'propose-conf-change': {
          const changes = d.input.trim()
            ? d.input
                .trim()
                .split(' ')
                .map((t) => ({ type: t[0], nodeId: +t.slice(1) }))
            : []
          const v1 = ['true', '1', 't'].includes(arg('v1')?.[0]),
            transition = arg('transition')?.[0] ?? 'auto'
          this.nodes[first()].rn.proposeConfChange(v1 ? { v1: true, changes } : { transition, changes })
          break
        }
        case 'report-unreachable': {
          const [a, b] = idxs()
          this.nodes[a].rn.reportUnreachable(b + 1)
          break
        }
        default:
          throw Object.assign(new Error('unknown command'), { code: 'X' })
      }
    } catch (e) {
      if (!e.code) throw e
      if (quiet) return { quiet, out: [e.message] }
      this.w(e.message)
    }
    return { quiet, out: quiet ? [] : this.out }
  }
  each(is, what, f) {
    for (const i of is)
      if (is.length > 1) {
        this.w(`> ${i + 1} ${what}`)
        this.indent(() => f(i))
      } else f(i)
  }
  addNodes(d) {
    const cfg = { electionTick: 3, heartbeatTick: 1, maxSizePerMsg: Infinity, maxInflightMsgs: 2 ** 31 - 1 }
    const snap = {
      index: 0,
      term: 0,
      data: '',
      confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    }
    for (const a of d.args.slice(1))
      for (const v of a.vals)
        switch (a.key) {
          case 'voters':
            snap.confState.voters.push(+v)
            break
          case 'learners':
            snap.confState.learners.push(+v)
            break
          case 'inflight':
            cfg.maxInflightMsgs = +v
            break
          case 'index':
            snap.index = cfg.applied = +v
            break
          case 'content':
            snap.data = v
            break
          case 'async-storage-writes':
            cfg.asyncStorageWrites = v === 'true'
            break
          case 'prevote':
            cfg.preVote = v === 'true'
            break
          case 'checkquorum':
            cfg.checkQuorum = v === 'true'
            break
          case 'max-committed-size-per-ready':
            cfg.maxCommittedSizePerReady = +v
            break
          case 'disable-conf-change-validation':
            cfg.disableConfChangeValidation = v === 'true'
            break
          case 'read-only':
            cfg.readOnlyOption = v === 'lease-based' ? 'lease' : 'safe'
            break
          case 'step-down-on-removal':
            cfg.stepDownOnRemoval = v === 'true'
            break
          default:
            throw new Error(`add-nodes ${a.key}`)
        }
    const boot = snap.index > 0 || snap.confState.voters.length || snap.confState.learners.length
    for (let i = 0; i < +d.args[0].key; i++) {
      const st = new MemStorage(),
        id = this.nodes.length + 1
      if (boot) {
        if (snap.index <= 1) throw Object.assign(new Error('index must be specified as > 1 due to bootstrap'), { code: 'X' })
        snap.term = 1
        st.applySnapshot(snap)
      }
      st.history = [snap]
      const c = { ...cfg, id, storage: st, random: () => 0.999 }
      this.nodes.push({ rn: new RawNode(c), st, cfg: c, appendWork: [], applyWork: [] })
    }
  }
  split(to, typ, drop) {
    const a = [],
      b = []
    for (const m of this.msgs)
      (m.to === to && !(drop && (m.from === m.to || isLocalTarget(m.from) || isLocalTarget(m.to))) && (!typ || m.type === typ)
        ? a
        : b
      ).push(m)
    return [a, b]
  }
  deliver(typ, rs) {
    let n = 0
    for (const r of rs) {
      const [ms, rest] = this.split(r.id, typ, r.drop)
      this.msgs = rest
      n += ms.length
      for (const m of ms) {
        const l = dMsg(m)
        if (r.drop) l[0] = `dropped: ${l[0]}`
        this.w(...l)
        if (r.drop) continue
        try {
          this.nodes[m.to - 1].rn.step(m)
        } catch (e) {
          if (!e.code) throw e
          this.w(e.message)
        }
      }
    }
    return n
  }
  append(i, hs, ents, snap) {
    const s = this.nodes[i].st
    if (!emptyHS(hs)) {
      s.setHardState(hs)
      this.recordState(i + 1, 'hard', dHS(hs))
    }
    if (snap?.index) {
      if (ents.length) throw new Error("can't apply snapshot and entries at the same time")
      s.applySnapshot(snap)
      this.recordState(i + 1, 'snaps', dSnap(snap))
    } else {
      s.append(ents)
      for (const e of ents) this.recordState(i + 1, 'ents', dEnt(e))
    }
  }
  apply(i, ents) {
    const n = this.nodes[i]
    for (const e of ents) {
      this.recordState(i + 1, 'committed', dEnt(e))
      const last = n.st.history[n.st.history.length - 1]
      let cs = last.confState,
        upd = ''
      if (e.type === 'EntryConfChange' || e.type === 'EntryConfChangeV2') cs = n.rn.applyConfChange(decodeCC(e))
      else upd = e.data?.toString() ?? ''
      n.st.history.push({ index: e.index, term: e.term, confState: cs, data: last.data + upd })
    }
  }
  processReady(i) {
    const n = this.nodes[i],
      rd = n.rn.ready(),
      o = []
    if (rd.softState) {
      o.push(`Lead:${rd.softState.lead} State:${rd.softState.raftState}`)
      this.recordState(i + 1, 'soft', o[o.length - 1])
    }
    if (!emptyHS(rd.hardState)) o.push(`HardState ${dHS(rd.hardState)}`)
    if (rd.readStates.length) o.push(`ReadStates ${JSON.stringify(rd.readStates)}`)
    if (rd.entries.length) o.push('Entries:', ...rd.entries.map(dEnt))
    if (rd.snapshot?.index) o.push(`Snapshot ${dSnap(rd.snapshot)}`)
    if (rd.committedEntries.length) o.push('CommittedEntries:', ...rd.committedEntries.map(dEnt))
    if (rd.messages.length) {
      o.push('Messages:')
      for (const m of rd.messages) o.push(...dMsg(m))
    }
    if (o.length) this.w(`Ready MustSync=${rd.mustSync}:`, ...o)
    else this.w('<empty Ready>')
    if (!n.cfg.asyncStorageWrites) {
      this.append(i, rd.hardState, rd.entries, rd.snapshot)
      this.apply(i, rd.committedEntries)
    }
    for (const m of rd.messages) {
      if (m.to === APPEND_THREAD) n.appendWork.push(m)
      else if (m.to === APPLY_THREAD) n.applyWork.push(m)
      else this.msgs.push(m)
    }
    if (!n.cfg.asyncStorageWrites) n.rn.advance(rd)
  }
  work(_i, m, f) {
    const rs = m.responses
    m = { ...m, responses: [] }
    this.w('Processing:', ...dMsg(m))
    f(m)
    this.w('Responses:')
    for (const r of rs) this.w(...dMsg(r))
    this.msgs.push(...rs)
  }
  appendThread(i) {
    const n = this.nodes[i]
    if (!n.appendWork.length) {
      this.w('no append work to perform')
      return
    }
    this.work(i, n.appendWork.shift(), (m) =>
      this.append(i, { term: m.term, vote: m.vote, commit: m.commit }, m.entries, m.snapshot),
    )
  }
  applyThread(i) {
    const n = this.nodes[i]
    if (!n.applyWork.length) {
      this.w('no apply work to perform')
      return
    }
    this.work(i, n.applyWork.shift(), (m) => this.apply(i, m.entries))
  }
  raftLog(i) {
    const s = this.nodes[i].st,
      fi = s.firstIndex(),
      li = s.lastIndex()
    if (li < fi) this.w(`log is empty: first index=${fi}, last index=${li}`)
    else this.w(...s.entries(fi, li + 1, Infinity).map(dEnt))
  }
  stabilize(is) {
    if (!is.length) is = this.nodes.map((_, i) => i)
    for (;;) {
      let done = true
      for (const i of is)
        if (this.nodes[i].rn.hasReady()) {
          this.w(`> ${i + 1} handling Ready`)
          this.indent(() => this.processReady(i))
          done = false
        }
      for (const i of is)
        if (this.split(i + 1, null, false)[0].length) {
          this.w(`> ${i + 1} receiving messages`)
          this.indent(() => this.deliver(null, [{ id: i + 1 }]))
          done = false
        }
      for (const i of is)
        if (this.nodes[i].appendWork.length) {
          this.w(`> ${i + 1} processing append thread`)
          this.indent(() => {
            while (this.nodes[i].appendWork.length) this.appendThread(i)
          })
          done = false
        }
      for (const i of is)
        if (this.nodes[i].applyWork.length) {
          this.w(`> ${i + 1} processing apply thread`)
          this.indent(() => {
            while (this.nodes[i].applyWork.length) this.applyThread(i)
          })
          done = false
        }
      if (done) return
    }
  }
}
const LOG = /^\s*(DEBUG|INFO|WARN|ERROR|FATAL) /
const semantic = (ls) => ls.filter((l) => !LOG.test(l)).map((l) => l.trimEnd())
// state mode: fold an expected (or actual) block into per-node facts
const STATE_CMDS = new Set(['raft-state', 'status', 'raft-log', 'compact'])
function fold(d, ls) {
  if (STATE_CMDS.has(d.cmd)) return ls
  const nodes = {}
  let cur = null,
    sec = null
  const single = d.args.filter((a) => !a.vals.length).map((a) => a.key)
  if (['process-ready', 'process-append-thread', 'process-apply-thread'].includes(d.cmd) && single.length === 1) cur = single[0]
  const at = () => (nodes[cur] ??= { soft: null, hard: null, ents: [], committed: [], snaps: [], errors: [] })
  for (const l of ls) {
    const [k, m] = classify(l)
    if (k.startsWith('hdr.')) {
      cur = m[1]
      sec = k === 'hdr.recv' ? 'recv' : null
    } else if (k === 'sec') sec = m[1] === 'Entries' ? 'ents' : m[1] === 'CommittedEntries' ? 'committed' : m[1]
    else if (k === 'ready' || k === 'ready.empty') sec = null
    else if (k === 'softstate') at().soft = l.trim()
    else if (k === 'hardstate') at().hard = l.trim()
    else if (k === 'snapshot' && sec !== 'Messages' && sec !== 'recv' && cur && !/^Snapshot:/.test(l.trim()))
      at().snaps.push(l.trim())
    else if (k === 'entry' && (sec === 'ents' || sec === 'committed')) at()[sec].push(l.trim())
    else if (k === 'error' && cur) at().errors.push(l.trim())
    else if (k === 'error') nodes.errors = [...(nodes.errors ?? []), l.trim()]
  }
  for (const n of Object.values(nodes)) if (n.errors?.length) n.errors = [...new Set(n.errors)]
  return [JSON.stringify(nodes, Object.keys(nodes).sort().concat(['soft', 'hard', 'ents', 'committed', 'snaps', 'errors']))]
}
const files = paths.flatMap((p) =>
  fs.statSync(p).isDirectory()
    ? fs
        .readdirSync(p)
        .sort()
        .map((f) => path.join(p, f))
    : [p],
)
let pass = 0,
  fail = 0,
  cmds = 0,
  compared = 0
for (const f of files) {
  const env = new Env()
  let bad = null,
    n = 0,
    c = 0
  for (const d of parseFile(fs.readFileSync(f, 'utf8'))) {
    n++
    let exp = semantic(d.expected)
    if (exp.length === 1 && exp[0] === 'ok') exp = []
    let r
    try {
      r = env.handle(d)
    } catch (e) {
      bad = { d, reason: `threw ${verbose ? e.stack : e.message}` }
      break
    }
    let act = semantic(r.out)
    if (r.quiet && act.length === 0 && exp.length === 0) continue // silenced command: nothing to compare
    c++
    if (mode === 'state') {
      exp = fold(d, exp)
      act = fold(d, act)
    }
    if (exp.join('\n') !== act.join('\n')) {
      const i = Math.max(
        0,
        exp.findIndex((l, k) => l !== act[k]),
      )
      bad = { d, reason: `line ${i}:\n    want ${exp[i]}\n    got  ${act[i]}` }
      break
    }
  }
  cmds += n
  compared += c
  if (bad) {
    fail++
    console.log(`FAIL ${path.basename(f)}:${bad.d.line} ${bad.d.cmd}: ${bad.reason}`)
  } else {
    pass++
    console.log(`ok   ${path.basename(f)} (${n} commands, ${c} compared)`)
  }
}
console.log(`${pass} passed, ${fail} failed (${mode}; ${cmds} commands run, ${compared} compared)`)
process.exit(fail ? 1 : 0)
