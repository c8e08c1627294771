/**
 * Tests that each lesson of the Raft lab, a browser simulator, shows what it claims to. A lesson is a scripted run of the servers
 * S1, S2 and so on, encoded in a link. The number in a title is the lesson's. `off` disables Raft rules, and `broken` lists the
 * violated safety properties.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { builtInCourse, resolveLink } from '../../../../lib/lab/raft-lab/course.js'
import { type LessonRun, lessons } from '../../../../lib/lab/raft-lab/lessons.js'
import { formatLink, type LabLink, parseLink } from '../../../../lib/lab/raft-lab/link.js'
import { departureSince, latestMoment, lessonRunOf } from '../../../../lib/lab/raft-lab/moments.js'
import { mainRules } from '../../../../lib/lab/raft-lab/rules.js'
import { Timeline } from '../../../../lib/lab/raft-lab/timeline.js'

/**
 * Replays a lesson up to `change.atMs`, by default to its end. `views`, `stored` (the writes in the log) and `applied` have one
 * item for each server. `leaders` are written `SERVER in TERM`, and `notes` is the lab's running commentary.
 */
function play(number: number, change: Partial<LabLink> = {}) {
  const { link, endMs } = lessons[number]!
  const { servers, annotations, safety, client, violations } = new Timeline({ ...parseLink(link), atMs: endMs, ...change })
    .cluster
  const views = [...servers.values()].map((server) => server.view())
  const writes = (list: 'log' | 'applied') =>
    views.map((view) => view[list].flatMap(({ text }) => (text.startsWith('x') ? [text] : [])).join())
  return {
    views,
    stored: writes('log'),
    applied: writes('applied'),
    leaders: views.filter(({ role }) => role === 'leader').map(({ id, term }) => `S${id} in ${term}`),
    notes: annotations.map(({ text, section }) => `${text} ${section}`).join('\n'),
    requests: client.requests.map(({ write = 'read', server, answer }) => `${write} at S${server}: ${answer}`),
    violations,
    broken: [...safety.broken.keys()],
  }
}

/** Replays to its end a lesson's comparison run, in which its rule is switched the other way. */
const contrast = (number: number) => {
  const { link, endMs } = lessons[number]!.contrast!
  return play(number, { ...parseLink(link), atMs: endMs })
}

t.test('0: from nothing, a leader is elected, serves the client, and is replaced', async (t) => {
  t.same(play(0, { atMs: 390 }).notes, '')
  t.same(play(0, { atMs: 820 }).requests, ['x=1 at S2: waiting'])
  t.same(play(0, { atMs: 1190 }).requests, ['x=1 at S2: done', 'read at S2: x=1'])
  t.same([play(0, { atMs: 500 }).leaders, play(0).leaders, play(0).applied[2]], [['S2 in 1'], ['S3 in 2'], 'x=1'])
})

// Two of five servers crash before x=1 is written, and a third before x=2. The third returns at 1,500 ms.
t.test('1: three of five commit, and two of five wait', async (t) => {
  const { stored, applied } = play(1, { atMs: 1490 })
  t.same([stored[0], stored[1], applied[0]], ['x=1,x=2', 'x=1,x=2', 'x=1'])
  t.same(play(1).applied, ['x=1,x=2', 'x=1,x=2', 'x=1,x=2', '', ''])
})

t.test('2: term 1 splits its votes, and term 2 has a leader', async (t) => {
  t.same(
    play(2, { atMs: 600 }).views.map(({ vote }) => vote),
    [1, 2, 1, 2],
  )
  t.notMatch(play(2).notes, 'leads term 1')
  t.same(play(2).leaders, ['S4 in 2'])
})

// A partition leaves S1 in a minority, where it accepts x=1. The others elect S3 and write x=2. It heals at 1,300 ms.
t.test('3: of two leaders, the older one loses its write', async (t) => {
  const { leaders, stored } = play(3, { atMs: 1200 })
  t.same(leaders, ['S1 in 1', 'S3 in 2'])
  t.same(stored, ['x=1', 'x=1', 'x=2', 'x=2', 'x=2'])
  t.same(play(3).applied, Array(5).fill('x=2'))
})

// S3 is down while x=1 commits. Then the leader crashes, and S3 is the first to ask for votes.
t.test('4: the stale server is refused, and the write survives', async (t) => {
  t.match(play(4).notes, 'S2 refuses S3 its vote: its own log is longer (2 > 1). §5.4.1')
  t.same([play(4).leaders, play(4).applied[2]], [['S2 in 3'], 'x=1'])
})

t.test('5: an erased disk gives one term two leaders and two histories', async (t) => {
  t.same(play(5).leaders, ['S1 in 1', 'S3 in 1'])
  t.same(play(5).broken, ['Election Safety', 'Log Matching', 'State Machine Safety'])
})

// The leader S1 is cut off, and S2 takes over and commits x=1. A client then reads from each.
t.test('6: only the leader with a majority answers the read', async (t) => {
  t.same(play(6).leaders, ['S1 in 1', 'S2 in 2'])
  t.same(play(6, { atMs: 990 }).applied, ['', 'x=1', 'x=1'])
  t.same(
    play(6).views.map((view) => view.readsServed),
    [0, 1, 0],
  )
  t.same(play(6).requests, ['x=1 at S2: done', 'read at S1: waiting', 'read at S2: x=1'])
})

t.test('7: the returning server deposes the leader only without pre-vote', async (t) => {
  t.match(play(7).notes, 'S3 times out')
  t.same([play(7).leaders, play(7).views[2]!.term], [['S1 in 1'], 1])
  t.match(play(7, { preVote: false }).notes, /S1 sees the newer term \d and steps down/)
})

t.test('8: the follower catches up by a snapshot', async (t) => {
  t.match(play(8).notes, 'S3 installs a snapshot up to entry 4')
  t.equal(play(8).applied[2], 'x=1,x=2,x=3')
})

t.test('9: one learner joins and is promoted, and the second change is refused', async (t) => {
  t.equal(play(9, { atMs: 1100 }).views[3]!.role, 'learner')
  t.same(play(9).leaders, ['S2 in 2'])
  t.match(play(9).notes, 'one change of members at a time')
  t.same(
    play(9).views.map(({ conf }) => conf.voters),
    Array(5).fill([1, 2, 3, 4]),
  )
})

// Figure 8 of the Raft paper: in term 3, S1 copies its x=1 from term 1 to a majority. Then S5 wins with a different entry.
t.test('10: an entry on a majority stays uncommitted and is overwritten', async (t) => {
  const { stored, views, notes } = play(10, { atMs: 1600 })
  t.same(stored, ['x=1', 'x=1', 'x=1', '', ''])
  t.has(views[0], { role: 'leader', term: 3, majorityIndex: 2, commit: 1 })
  t.match(notes, /S1 may not commit entry 2.*§5\.4\.2/)
  t.same([play(10).leaders, play(10).stored.slice(1)], [['S5 in 4'], ['', '', '', '']])
})

t.test('11: the deciding voter refuses the second candidate', async (t) => {
  t.match(play(11).notes, 'S3 refuses S2 its vote: it already voted for S1')
  t.same(play(11).leaders, ['S1 in 1'])
})

t.test('the same script is safe with each main rule, and violates a property at the expected time without it', async (t) => {
  // Columns: the rule and its lesson; then, with the rule off, the time, property and cause of the violation.
  const cases = [
    ['up-to-date', 4, 1040, 'Leader Completeness', /^S2 grants S3 its vote .* although its own log is longer/],
    ['current-term', 10, 2190, 'Leader Completeness', /^S1 commits entry 2 by counting copies/],
    ['one-vote', 11, 240, 'Election Safety', /^S3 grants S2 its vote .* although it already voted for S1/],
    ['quorum-read', 6, 1000, 'Linearizable Reads', /^S1 serves the read, although no majority/],
    ['one-change', 9, 1940, 'Election Safety', /^S1 starts a change of members without waiting/],
  ] as const
  t.same(
    cases.map(([rule]) => rule),
    mainRules,
  )
  for (const [rule, number, atMs, property, cause] of cases) {
    t.same(play(number, { atMs: 5000 }).broken, [], rule)
    t.match(play(number, { off: [rule], atMs }).violations, [{ atMs, property, cause }])
    t.same(contrast(number).violations[0], play(number, { off: [rule], atMs }).violations[0])
  }
})

t.test('the other lessons show what their rule is for', async (t) => {
  // The rules are majority commit (1), random timeouts (2), term checks (3), keeping the disk (5), pre-vote (7) and sending
  // snapshots (8).
  t.match(contrast(1).violations, [{ how: /without committed entry 3 \(x=2\)/, cause: /without waiting for a majority/ }])
  t.same([contrast(2).views.map(({ term }) => term), /leads/.test(contrast(2).notes)], [[3, 3, 3, 3], false])
  t.match(contrast(3).violations, [{ property: 'Leader Completeness', cause: /obeys S1, although term 1 is older/ }])
  t.match(play(5).violations[0]!.cause, 'erased disk')
  t.same([contrast(5).broken, contrast(5).requests], [[], ['x=1 at S1: done', 'x=2 at S3: refused']])
  t.same(contrast(7).leaders, ['S3 in 4'])
  t.same(contrast(8).stored, ['x=1,x=2,x=3', 'x=1,x=2,x=3', ''])
})

t.test('a lesson pauses at its captions and where a property breaks, and other runs pause at their notes', async (t) => {
  const pauses = (link: string, telling?: LessonRun) => {
    const timeline = new Timeline(parseLink(link))
    const moments = new Set<number | undefined>()
    for (let atMs = 400; atMs <= 1100; atMs += 10) {
      timeline.seek(atMs)
      moments.add(latestMoment(timeline.cluster, telling)?.atMs)
    }
    return [...moments]
  }
  const lesson = lessons[4]!
  const { link } = lesson.contrast!
  t.same(pauses(link, lesson.contrast), [400, 600, 800, 930, 990, 1040, 1100])
  t.same(pauses(link), [400, 450, 540, 800, 900, 970, 1040, 1100])
  t.equal(lessonRunOf(lesson, resolveLink('#lesson=4&off=up-to-date&present=1', builtInCourse)), lesson.contrast)
  t.equal(lessonRunOf(lesson, { ...parseLink(link), script: [] }), undefined, 'a changed run gets no captions')
})

t.test('each question is shown at the moment that it asks about', async (t) => {
  const asked = (number: number) => play(number, { atMs: lessons[number]!.askedAtMs })
  const terms = (number: number) => asked(number).views.map(({ term }) => term)
  t.same([asked(0).leaders, asked(0).requests[0]], [[], 'x=1 at S2: done'])
  t.same(asked(1).stored, ['x=1,x=2', 'x=1,x=2', 'x=1', '', ''])
  t.same([asked(2).leaders, terms(2)], [[], [1, 1, 1, 1]])
  t.same([asked(3).leaders, asked(3).stored[0]], [['S1 in 1', 'S3 in 2'], 'x=1'])
  t.same([asked(4).leaders, terms(4)[2], asked(4).stored], [[], 2, ['x=1', 'x=1', '']])
  t.same([asked(5).stored[1], terms(5)], ['', [1, 1, 1]])
  t.same([asked(6).leaders, asked(6).applied[0], asked(6).requests.length], [['S1 in 1', 'S2 in 2'], '', 3])
  t.same(terms(7), [1, 1, 1])
  t.match(asked(8).notes, /S3 installs/)
  t.same([asked(9).leaders, asked(9).views.length], [['S1 in 1'], 5])
  t.same(asked(10).stored, ['x=1', 'x=1', 'x=1', '', ''])
  t.same([asked(11).leaders, terms(11)], [[], [1, 1, 1]])
})

t.test('every lesson is in docs/guides/lessons.md, and only the fifth breaks a property', async (t) => {
  const page = readFileSync(new URL('../../../../../docs/guides/lessons.md', import.meta.url), 'utf8')
  for (const [at, lesson] of lessons.entries()) {
    const { title, question, answer, contrast } = lesson
    t.same(
      [title, question, answer].filter((text) => !page.includes(text)),
      [],
    )
    t.equal(play(at).broken.length > 0, at === 5)
    t.equal(contrast?.hasRule, at === 0 ? undefined : !lesson.hasRule)
    for (const { link, moments, endMs } of contrast ? [lesson, contrast] : [lesson]) {
      t.ok(page.includes(link))
      t.equal(formatLink({ ...parseLink(link), lesson: String(at) }), link)
      t.ok(moments[0]![0] > parseLink(link).atMs && moments.at(-1)![0] <= endMs, 'the captions lie within the run')
    }
  }
})

t.test(
  'every violation of Figure 8 has the commit of S1 as its cause, and the remark on stopping names its server',
  async (t) => {
    const { violations, annotations } = new Timeline({ ...parseLink(lessons[10]!.link), off: ['current-term'], atMs: 5_000 })
      .cluster
    t.ok(violations.length > 1)
    for (const { cause } of violations) t.match(cause, /^S1 commits entry 2/)
    t.match(departureSince(annotations, 0), /^S2 stops itself.* The thesis has no such check/)
  },
)
