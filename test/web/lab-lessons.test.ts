import { readFileSync } from 'node:fs'
import t from 'tap'
import { lessons } from '../../lib/web/raft-lab/lessons.js'
import { formatLink, parseLink } from '../../lib/web/raft-lab/link.js'
import { Timeline } from '../../lib/web/raft-lab/timeline.js'

/** A lesson at a given time, by default its end. Lists have one item for each server. */
function play(number: number, change: { atMs?: number; preVote?: boolean } = {}) {
  const { link, endMs } = lessons[number - 1]!
  const { servers, notes, safety } = new Timeline({ ...parseLink(link), atMs: endMs, ...change }).cluster
  const views = [...servers.values()].map((server) => server.view())
  const writes = (list: 'log' | 'applied') =>
    views.map((view) => view[list].flatMap(({ text }) => (text.startsWith('x') ? [text] : [])).join())
  return {
    views,
    stored: writes('log'),
    applied: writes('applied'),
    leaders: views.filter(({ role }) => role === 'leader').map(({ id, term }) => `S${id} in ${term}`),
    notes: notes.map(({ text, section }) => `${text} §${section}`).join('\n'),
    broken: [...safety.broken.keys()],
  }
}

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

t.test('3: of two leaders, the older one loses its write', async (t) => {
  const { leaders, stored } = play(3, { atMs: 1200 })
  t.same(leaders, ['S1 in 1', 'S3 in 2'])
  t.same(stored, ['x=1', 'x=1', 'x=2', 'x=2', 'x=2'])
  t.same(play(3).applied, Array(5).fill('x=2'))
})

t.test('4: the stale server is refused, and the write survives', async (t) => {
  t.match(play(4).notes, 'S2 refuses S3 its vote: its own log is longer (2 > 1). §3.6.1')
  t.same([play(4).leaders, play(4).applied[2]], [['S2 in 3'], 'x=1'])
})

t.test('5: an erased disk gives one term two leaders and two histories', async (t) => {
  t.same(play(5).leaders, ['S1 in 1', 'S3 in 1'])
  t.same(play(5).broken, ['Election Safety', 'Log Matching', 'State Machine Safety'])
})

t.test('6: only the leader with a majority answers the read', async (t) => {
  t.same(play(6).leaders, ['S1 in 1', 'S2 in 2'])
  t.same(play(6, { atMs: 990 }).applied, ['', 'x=1', 'x=1'])
  t.same(
    play(6).views.map((view) => view.readsAnswered),
    [0, 1, 0],
  )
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
  t.match(play(9).notes, 'one change of members at a time')
  t.same(
    play(9).views.map(({ conf }) => conf.voters),
    Array(4).fill([1, 2, 3, 4]),
  )
})

t.test('10: an entry on a majority stays uncommitted and is overwritten', async (t) => {
  const { stored, views, notes } = play(10, { atMs: 1600 })
  t.same(stored, ['x=1', 'x=1', 'x=1', '', ''])
  t.has(views[0], { role: 'leader', term: 3, majorityIndex: 2, commit: 1 })
  t.match(notes, /S1 may not commit entry 2.*§3\.6\.2/)
  t.same([play(10).leaders, play(10).stored.slice(1)], [['S5 in 4'], ['', '', '', '']])
})

t.test('every lesson is in docs/guides/lessons.md, and only the fifth breaks a property', async (t) => {
  const page = readFileSync(new URL('../../../docs/guides/lessons.md', import.meta.url), 'utf8')
  for (const [at, { title, link, story, question, answer }] of lessons.entries()) {
    t.same(
      [title, link, story, question, answer].filter((text) => !page.includes(text)),
      [],
    )
    t.equal(formatLink({ ...parseLink(link), lesson: String(at + 1) }), link)
    t.equal(play(at + 1).broken.length > 0, at === 4)
  }
})
