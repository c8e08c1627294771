/**
 * The built-in lessons of the Raft lab, an interactive teaching page. Most show a run with and without one rule of Raft. A `link`
 * is a URL fragment that defines a run: `script` lists its actions as `TIME_MS:ACTION:ARGS`, `off` names the disabled rules, and
 * `at` is the time at which it opens.
 */
import { type Caption, captions } from './captions.js'
import { raftRules } from './rules.js'

/** One run of a lesson, with or without the lesson's rule. */
export interface LessonRun {
  readonly link: string
  readonly hasRule: boolean
  readonly story: string
  /** Playing pauses at this time, when the story is over. */
  readonly endMs: number
  /** The presenting mode pauses at each of these, in order. */
  readonly moments: readonly Caption[]
}

export interface Lesson extends LessonRun {
  readonly id: string
  readonly title: string
  /** The moment of the run that the question and the answer speak of. */
  readonly askedAtMs: number
  readonly question: string
  readonly answer: string
  /** The name of the rule that the lesson is about. */
  readonly rule?: string
  /** The other run: without the rule if the lesson has it, and with the rule otherwise. */
  readonly contrast?: LessonRun
}

type Run = Pick<LessonRun, 'link' | 'endMs' | 'story'>
type Outline = Omit<Lesson, 'hasRule' | 'moments' | 'contrast'> & { readonly hasRule?: boolean; readonly contrast?: Run }

const outlines: readonly Outline[] = [
  {
    id: '0',
    title: 'What Raft does',
    link: '#seed=1&servers=3&script=800:propose:2,1100:read:2,1400:crash:2&lesson=0',
    endMs: 2300,
    story:
      'Three servers must keep the same list of writes, the log, even if one of them fails. They start with empty logs and no leader.',
    askedAtMs: 1400,
    question: 'The client was told that x=1 is done, and then the leader crashed. Why was the write safe?',
    answer:
      'A majority had the entry on disk. A new leader needs the votes of a majority, so one of its voters has the entry. That voter refuses any candidate that lacks it (§5.4).',
  },
  {
    id: '1',
    title: 'Why a majority',
    link: '#seed=1&servers=5&script=0:timeout:1,400:crash:4,400:crash:5,450:propose:1,800:crash:3,850:propose:1,1500:restart:3&at=350&lesson=1',
    endMs: 2100,
    story: 'Two of five servers crash, and x=1 still commits. A third crashes, and x=2 has to wait until that server returns.',
    askedAtMs: 1200,
    question: 'S1 and S2 both have x=2 on disk. Why is that not enough?',
    answer:
      'S1 cannot tell a crash from a partition. The other three could elect a leader that never saw x=2. Any two majorities share a server, so every election involves a server that has each committed entry (§5.3, §5.4).',
    rule: raftRules.majority.title,
    contrast: {
      link: '#seed=1&servers=5&script=0:timeout:1,400:crash:4,400:crash:5,450:propose:1,800:crash:3,850:propose:1,1000:crash:1,1000:crash:2,1000:restart:3,1000:restart:4,1000:restart:5,1100:timeout:3&off=majority&at=350&lesson=1',
      endMs: 1240,
      story:
        'The leader commits without a majority, so x=2 is confirmed while three servers are down. Then those three return, and the other two crash.',
    },
  },
  {
    id: '2',
    title: 'Why timeouts are random',
    link: '#seed=1&servers=4&script=100:timeout:1,100:timeout:2,110:delay:3,110:delay:5&at=50&lesson=2',
    endMs: 1300,
    story: 'S1 and S2 time out together and get two votes each. Term 1 ends without a leader. Watch which timer runs out next.',
    askedAtMs: 540,
    question: 'What would happen if every server used the same timeout?',
    answer:
      'The candidates would time out together again and could split the vote forever. With random timeouts, one server usually collects its votes before another starts (§5.2).',
    rule: raftRules['random-timeouts'].title,
    contrast: {
      link: '#seed=1&servers=4&script=&off=random-timeouts&at=50&lesson=2',
      endMs: 1560,
      story: 'Every server has the same election timeout. Watch the terms go by.',
    },
  },
  {
    id: '3',
    title: 'Why terms',
    link: '#seed=1&servers=5&script=0:timeout:1,400:split:1:2,450:propose:1,600:timeout:3,900:propose:3,1300:heal&at=350&lesson=3',
    endMs: 2000,
    story:
      'A partition leaves S1 with a minority. The others elect S3, and both leaders accept a write. Then the partition heals.',
    askedAtMs: 1030,
    question: 'Two servers lead at once. Why does Election Safety hold, and what happens to x=1?',
    answer:
      'They lead different terms, and only S3 can reach a majority. S1 steps down when it sees term 2. Its x=1 was never committed or confirmed to the client, and is overwritten (§5.1, §5.3).',
    rule: raftRules['term-check'].title,
    contrast: {
      link: '#seed=1&servers=5&script=0:timeout:1,400:split:1:2,450:propose:1,600:timeout:3,740:heal,740:split:3&off=term-check&at=350&lesson=3',
      endMs: 1090,
      story:
        'A partition leaves S1 with a minority, and the others elect S3. Then S1 reaches them again, and they overlook that its term is over.',
    },
  },
  {
    id: '4',
    title: 'Why a stale log cannot win',
    link: '#seed=1&servers=3&script=0:timeout:1,400:crash:3,450:propose:1,800:crash:1,800:restart:3,900:timeout:3,1200:timeout:2&at=350&lesson=4',
    endMs: 1900,
    story: 'S3 is down while x=1 commits. Then the leader crashes, and S3 is the first to ask for votes.',
    askedAtMs: 990,
    question: 'S3 has the highest term. Why does S2 refuse to vote for it?',
    answer:
      'A voter compares the last entries of both logs, first by term and then by index. S3 lacks the committed x=1 and would overwrite it as leader (§5.4.1).',
    rule: raftRules['up-to-date'].title,
    contrast: {
      link: '#seed=1&servers=3&script=0:timeout:1,400:crash:3,450:propose:1,800:crash:1,800:restart:3,900:timeout:3,1200:timeout:2&off=up-to-date&at=350&lesson=4',
      endMs: 1100,
      story: 'S3 is down while x=1 commits. Then the leader crashes, S3 asks for votes, and no voter compares logs.',
    },
  },
  {
    id: '5',
    title: 'Why votes and entries go to disk',
    link: '#seed=1&servers=3&script=0:hold,0:split:3,0:timeout:1,300:propose:1,600:split:1,600:wipe:2,600:mend:2:3,700:timeout:3,1000:propose:3&at=250&lesson=5',
    endMs: 1400,
    story: 'S2 elects S1 and stores x=1. Then S2 loses its disk, and S3 asks for its vote. Watch the lamps.',
    askedAtMs: 790,
    question: 'Which promises did S2 break? How should a server return after losing its disk?',
    answer:
      'S2 voted twice in term 1 and forgot an entry that it had acknowledged. A server that lost its disk must join as a new member with a new id (thesis §3.8).',
    rule: 'Keeping the disk',
    hasRule: false,
    contrast: {
      link: '#seed=1&servers=3&script=0:hold,0:split:3,0:timeout:1,300:propose:1,600:split:1,600:restart:2,600:mend:2:3,700:timeout:3,1000:propose:3&at=250&lesson=5',
      endMs: 1000,
      story: 'S2 elects S1 and stores x=1. Then S2 restarts from its disk, and S3 asks for its vote.',
    },
  },
  {
    id: '6',
    title: 'Why a read needs a majority',
    link: '#seed=1&servers=3&script=0:timeout:1,400:split:1,500:timeout:2,750:propose:2,1000:read:1,1000:read:2&at=350&lesson=6',
    endMs: 1500,
    story:
      'S1 is cut off and still believes that it leads. S2 takes over and commits x=1. A client then reads from each of them.',
    askedAtMs: 1030,
    question: 'A read changes nothing. Why does S1 not answer from its own state?',
    answer:
      'The answer would miss x=1, a write that has already completed. A leader first confirms with a round of heartbeats that a majority still follows it (§8).',
    rule: raftRules['quorum-read'].title,
    contrast: {
      link: '#seed=1&servers=3&script=0:timeout:1,400:split:1,500:timeout:2,750:propose:2,1000:read:1,1000:read:2&off=quorum-read&at=350&lesson=6',
      endMs: 1000,
      story: 'S1 is cut off, and S2 takes over and commits x=1. A client then reads from each of them, and both answer at once.',
    },
  },
  {
    id: '7',
    title: 'Why pre-vote',
    link: '#seed=1&servers=3&script=0:timeout:1,500:split:3,2200:heal&prevote=1&at=450&lesson=7',
    endMs: 2700,
    story: 'S3 is cut off and keeps timing out, but its term stays at 1. When S3 returns, S1 is still the leader.',
    askedAtMs: 1940,
    question: 'Switch pre-vote off and play the lesson again. What changes?',
    answer:
      'S3 raises its term at every timeout, and on its return that term deposes a healthy leader. With pre-vote, a server raises its term only after a majority has offered to vote for it (thesis §9.6).',
    rule: 'Pre-vote',
    contrast: {
      link: '#seed=1&servers=3&script=0:timeout:1,500:split:3,2200:heal&at=450&lesson=7',
      endMs: 2440,
      story: 'S3 is cut off and raises its term at every timeout. Then S3 returns.',
    },
  },
  {
    id: '8',
    title: 'Why snapshots are sent',
    link: '#seed=1&servers=3&script=0:timeout:1,400:crash:3,450:propose:1,500:propose:1,550:propose:1,900:snapshot:1,1000:restart:3&at=350&lesson=8',
    endMs: 1700,
    story: 'S3 misses three writes. The leader compacts its log before S3 returns.',
    askedAtMs: 1300,
    question: 'Why does a snapshot record the index and term of its last entry?',
    answer:
      'The next append names the entry before it, and the follower must check that entry. The snapshot has replaced the entry, so the snapshot supplies its index and term (§7).',
    rule: raftRules['send-snapshots'].title,
    contrast: {
      link: '#seed=1&servers=3&script=0:timeout:1,400:crash:3,450:propose:1,500:propose:1,550:propose:1,900:snapshot:1,1000:restart:3&off=send-snapshots&at=350&lesson=8',
      endMs: 1700,
      story: 'S3 misses three writes. The leader compacts its log before S3 returns, and never sends its snapshot.',
    },
  },
  {
    id: '9',
    title: 'Why members change one at a time',
    link: '#seed=1&servers=3&script=0:hold,0:timeout:1,400:add,700:add,1200:promote:4,1200:promote:5,1280:block:1:2,1280:block:1:3,1500:split:2:3,1600:timeout:2,1800:timeout:4&at=350&lesson=9',
    endMs: 2000,
    story:
      'S4 and S5 join as learners, and both are proposed as voters. The second change is refused. Then a partition splits the cluster, and each side holds an election.',
    askedAtMs: 1200,
    question: 'What could go wrong if three voters became five in one step?',
    answer:
      'Servers switch at different moments. Two of the old three and three of the new five could elect separate leaders. With one change at a time, old and new majorities always overlap (thesis §4.1).',
    rule: raftRules['one-change'].title,
    contrast: {
      link: '#seed=1&servers=3&script=0:hold,0:timeout:1,400:add,700:add,1200:promote:4,1200:promote:5,1280:block:1:2,1280:block:1:3,1500:split:2:3,1600:timeout:2,1800:timeout:4&off=one-change&at=350&lesson=9',
      endMs: 1940,
      story:
        'S4 and S5 join as learners, and both become voters at once. Then a partition splits the cluster, and each side holds an election.',
    },
  },
  {
    id: '10',
    title: "Why a leader may not commit an old term's entry",
    link: '#seed=1&servers=5&script=0:hold,0:timeout:1,400:split:1:2,400:propose:1,600:crash:1,600:timeout:5,750:split:5,800:crash:5,900:heal,900:cut:1:4,900:restart:1,950:timeout:1,1150:timeout:1,1510:cut:1:3,1700:crash:1,1800:heal,1800:restart:5,1850:timeout:5,2050:timeout:5&at=350&lesson=10',
    endMs: 2900,
    story:
      'S1 writes x=1 in term 1, and S5 writes a different entry 2 in term 2. In term 3, S1 copies x=1 to a majority. Then S5 returns.',
    askedAtMs: 1600,
    question: 'At 1.60 s, three of five servers hold x=1. Why would committing it be wrong?',
    answer:
      'The log of S5 ends in a newer term than the logs of S3 and S4, so S5 can still win and overwrite x=1. The entry is safe only once a majority also has an entry of term 3 (§5.4.2, Figure 8).',
    rule: raftRules['current-term'].title,
    contrast: {
      link: '#seed=1&servers=5&script=0:hold,0:timeout:1,400:split:1:2,400:propose:1,600:crash:1,600:timeout:5,750:split:5,800:crash:5,900:heal,900:cut:1:4,900:restart:1,950:timeout:1,1150:timeout:1,1510:cut:1:3,1700:crash:1,1800:heal,1800:restart:5,1850:timeout:5,2050:timeout:5&off=current-term&at=350&lesson=10',
      endMs: 2450,
      story:
        'S1 writes x=1 in term 1, and S5 writes a different entry 2 in term 2. In term 3, S1 copies x=1 to a majority and commits it. Then S5 returns.',
    },
  },
  {
    id: '11',
    title: 'Why one vote a term',
    link: '#seed=1&servers=3&script=0:hold,0:cut:1:2,100:timeout:1,100:timeout:2&at=50&lesson=11',
    endMs: 220,
    story: 'S1 and S2 cannot reach each other and time out together. Both ask S3 for its vote in term 1.',
    askedAtMs: 190,
    question: 'Both candidates have an up-to-date log. Why may S3 not vote for both?',
    answer:
      'Any two majorities share a server. If that server votes only once in a term, only one candidate can collect a majority in that term (§5.2).',
    rule: raftRules['one-vote'].title,
    contrast: {
      link: '#seed=1&servers=3&script=0:hold,0:cut:1:2,100:timeout:1,100:timeout:2&off=one-vote&at=50&lesson=11',
      endMs: 240,
      story: 'S1 and S2 cannot reach each other and time out together. S3 votes for every candidate that asks.',
    },
  },
]

/** Lesson N is at index N. Tests check each story against its run, and docs/guides/lessons.md against this list. */
export const lessons: readonly Lesson[] = outlines.map(({ hasRule = true, contrast, ...outline }) => {
  const narrate = (run: Run, side: 'with' | 'without'): LessonRun => {
    const { both = [], [side]: own = [] } = captions[outline.id]!
    return { ...run, hasRule: side === 'with', moments: [...both, ...own].sort(([a], [b]) => a - b) }
  }
  return {
    ...outline,
    ...narrate(outline, hasRule ? 'with' : 'without'),
    ...(contrast && { contrast: narrate(contrast, hasRule ? 'without' : 'with') }),
  }
})
