// Parser for the cockroachdb/datadriven file format (as used by etcd-io/raft testdata),
// plus a line grammar for the output of raft/rafttest. Node >= 18, no dependencies.

export function parseArgs(line) {
  // cmd key key=val key=(a,b,c)  ; quotes are NOT special for bare keys (propose 1 "foo" -> key `"foo"`)
  const toks = []
  let i = 0
  while (i < line.length) {
    while (i < line.length && /\s/.test(line[i])) i++
    if (i >= line.length) break
    let s = i,
      depth = 0
    while (i < line.length && (depth > 0 || !/\s/.test(line[i]))) {
      if (line[i] === '(') depth++
      else if (line[i] === ')') depth--
      i++
    }
    toks.push(line.slice(s, i))
  }
  const cmd = toks.shift()
  const args = toks.map((t) => {
    const eq = t.indexOf('=')
    if (eq < 0) return { key: t, vals: [] }
    const key = t.slice(0, eq),
      v = t.slice(eq + 1)
    if (v.startsWith('(') && v.endsWith(')')) {
      const inner = v.slice(1, -1).trim()
      return { key, vals: inner === '' ? [] : inner.split(/\s*,\s*/) }
    }
    return { key, vals: [v] }
  })
  return { cmd, args }
}

export function parseFile(text) {
  const lines = text.split('\n')
  const out = []
  let i = 0
  while (i < lines.length) {
    let line = lines[i]
    if (line.trim() === '' || line.startsWith('#')) {
      i++
      continue
    }
    const pos = i + 1
    while (line.endsWith('\\')) {
      i++
      line = `${line.slice(0, -1).trimEnd()} ${lines[i].trim()}`
    }
    const { cmd, args } = parseArgs(line.trim())
    i++
    const input = []
    while (i < lines.length && lines[i] !== '----') {
      input.push(lines[i])
      i++
    }
    if (i >= lines.length) throw new Error(`line ${pos}: no ---- separator`)
    i++
    const exp = []
    if (lines[i] === '----') {
      // "----\n----" form allows blank lines
      i++
      while (!(lines[i] === '----' && lines[i + 1] === '----')) {
        exp.push(lines[i])
        i++
      }
      i += 2
    } else {
      while (i < lines.length && lines[i].trim() !== '') {
        exp.push(lines[i])
        i++
      }
    }
    out.push({ line: pos, cmd, args, input: input.join('\n'), expected: exp })
  }
  return out
}

// ---- line grammar of rafttest output -------------------------------------------------
const N = '(None|AppendThread|ApplyThread|[0-9a-f]+)'
const ENT = '(\\d+)/(\\d+) (EntryNormal|EntryConfChange|EntryConfChangeV2)(?: (.*))?'
export const G = [
  ['ok', /^ok$/],
  ['log', /^(DEBUG|INFO|WARN|ERROR|FATAL) (.*)$/],
  ['hdr.ready', /^> (\d+) handling Ready$/],
  ['hdr.recv', /^> (\d+) receiving messages$/],
  ['hdr.append', /^> (\d+) processing append thread$/],
  ['hdr.apply', /^> (\d+) processing apply thread$/],
  ['ready', /^Ready MustSync=(true|false):$/],
  ['ready.empty', /^<empty Ready>$/],
  ['softstate', /^Lead:(\d+) State:(State\w+)$/],
  ['hardstate', /^HardState Term:(\d+)(?: Vote:(\d+))? Commit:(\d+)$/],
  ['sec', /^(Entries|CommittedEntries|Messages|Processing|Responses):$/],
  ['snapshot', /^Snapshot:? Index:(\d+) Term:(\d+) ConfState:(.*)$/],
  [
    'msg',
    new RegExp(
      `^(dropped: )?${N}->${N} (Msg\\w+) Term:(\\d+) Log:(\\d+)/(\\d+)( Rejected \\(Hint: \\d+\\))?( Commit:\\d+)?( Vote:\\d+)?(.*)$`,
    ),
  ],
  ['entry', new RegExp(`^${ENT}$`)],
  ['close', /^\]( Responses:\[)?$/],
  ['raftstate', /^(\d+): (State(?:Follower|Candidate|Leader|PreCandidate)) \((Voter|Non-Voter)\) Term:(\d+) Lead:(\d+)$/],
  [
    'progress',
    /^(\d+): (StateProbe|StateReplicate|StateSnapshot) match=(\d+) next=(\d+)( learner)?( paused)?( pendingSnap=\d+)?( inactive)?( inflight=\d+(?:\[full\])?)?$/,
  ],
  ['logempty', /^log is empty: first index=(\d+), last index=(\d+)$/],
  ['nomsgs', /^no messages$/],
  ['nowork', /^no (append|apply) work to perform$/],
  ['error', /^(raft proposal dropped|raft: cannot step as peer not found|raft: cannot step raft local message)$/],
]
export function classify(l) {
  const t = l.trim()
  for (const [name, re] of G) {
    const m = re.exec(t)
    if (m) return [name, m]
  }
  return ['UNMATCHED', null]
}
