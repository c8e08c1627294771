/**
 * The captions that the Raft lab shows during the built-in lessons, by lesson id and simulated time. A violated
 * safety property gets its caption automatically.
 */

export type Caption = readonly [atMs: number, text: string]

/** A lesson can be played with or without the Raft rule that it teaches. `both` applies to either run. */
type Captions = Partial<Record<'both' | 'with' | 'without', readonly Caption[]>>

export const captions: Record<string, Captions> = {
  0: {
    with: [
      [
        200,
        'Each server is a follower and waits to hear from a leader. The arc around it is the time left on its election timer.',
      ],
      [
        430,
        "S2's timer ran out first. S2 becomes a candidate: it starts term 1, votes for itself and asks the others for their votes.",
      ],
      [480, 'Each server has one vote in a term. S1 and S3 give theirs to S2.'],
      [500, 'Two votes of three are a majority, so S2 leads term 1. It begins its term with an empty entry, the no-op.'],
      [670, 'The leader keeps sending heartbeats, the small discs. Each heartbeat resets the election timer of a follower.'],
      [820, 'A client asks S2 to set x=1. S2 appends the write to its log and sends it to the followers. The client waits.'],
      [900, 'A majority has x=1 on disk, so the entry is committed. S2 applies it, and only now answers the client.'],
      [1120, 'The client reads x. Before S2 answers, it asks the followers whether it still leads.'],
      [1190, 'A majority has confirmed the leader, and the client gets x=1.'],
      [1400, 'The leader crashes. The heartbeats stop, so the election timers run down.'],
      [2090, 'S3 timed out first, and leads term 2 with the vote of S1. Its log has x=1: a committed write survives the crash.'],
      [2300, 'The lamps watch what Raft promises. They stayed green. The next lessons switch rules off, and turn lamps red.'],
    ],
  },
  1: {
    both: [[400, 'S4 and S5 crash. Three of five servers are left, which is still a majority.']],
    with: [
      [560, 'S1, S2 and S3 have x=1 on disk. S1 commits it and answers the client.'],
      [800, 'S3 crashes too. Two of five servers are left.'],
      [1200, 'S1 and S2 have x=2, but two are not a majority. The entry stays uncommitted, and the client waits.'],
      [1500, 'S3 restarts from its disk.'],
      [1920, 'S3 has caught up, so a majority has x=2. Now S1 commits it and answers the client.'],
    ],
    without: [
      [460, 'S1 commits x=1 as soon as its own disk has it. The client gets its answer sooner.'],
      [910, 'S3 crashed too. Only S1 and S2 have x=2, but the client is told that the write is done.'],
      [1000, 'S1 and S2 crash, and the other three return. They are a majority, and none of them has x=2.'],
    ],
  },
  2: {
    with: [
      [120, 'S1 and S2 time out together. Each votes for itself in term 1 and asks the others.'],
      [220, 'S3 voted for S1, and S4 for S2. Each candidate has two votes and needs three.'],
      [540, 'The votes are split, and term 1 has no leader. Compare the arcs: each timeout is drawn at random.'],
      [800, 'S4 times out before the others and starts term 2.'],
      [930, 'Its head start is enough. S4 has three votes and leads term 2.'],
    ],
    without: [
      [410, 'All four servers time out together, and each votes for itself.'],
      [520, 'No server had a vote to give away. Term 1 has no leader.'],
      [1040, 'They timed out almost together again. Term 2 has no leader either.'],
      [1560, 'Term 3 fails too. The lamps stay green, because nothing wrong was decided, but the cluster serves nobody.'],
    ],
  },
  3: {
    both: [
      [400, 'A partition separates the leader S1 and S2 from the other three.'],
      [510, 'S1 accepts x=1, but only S2 receives it. The client waits.'],
    ],
    with: [
      [740, 'The other three elect S3 in term 2. Two servers lead at once, but in different terms.'],
      [1030, 'S3 reaches a majority and commits x=2. The write x=1 still waits at S1.'],
      [1390, 'The partition heals. S1 sees term 2 and steps down.'],
      [1660, 'The entries of S3 have replaced x=1. The client was never told that x=1 was done, so no promise is broken.'],
    ],
    without: [
      [740, 'The other three elect S3 in term 2. Then the partition moves, and S3 is alone.'],
      [1020, 'S4 is in term 2, but accepts x=1 from the leader of term 1.'],
      [1080, 'S1 counts a majority, commits x=1 and answers the client. The newer leader S3 does not have that entry.'],
    ],
  },
  4: {
    both: [
      [400, 'S3 crashes.'],
      [600, 'S1 and S2 commit x=1, and the client gets its answer. S3 has missed the write.'],
      [800, 'The leader crashes and S3 returns. Of the running servers, only S2 has x=1.'],
      [930, 'S3 times out first and asks for votes. Its request names the last entry of its log.'],
    ],
    with: [
      [990, 'S2 refuses, because its own log is longer. S3 cannot get a majority.'],
      [1340, 'S2 campaigns and wins term 3, because its log is up to date.'],
      [1800, 'S3 has received x=1 from the new leader. The committed write survives.'],
    ],
    without: [
      [990, 'S2 does not compare the logs, and votes for S3.'],
      [1100, 'S3 sends its own entry 2 to replace x=1. S2 notices that it would lose a committed entry, and stops itself.'],
    ],
  },
  5: {
    both: [[390, 'S2 elected S1 in term 1 and has stored x=1. The client is told that the write is done. S3 is cut off.']],
    with: [
      [600, 'Now S1 is cut off. S2 restarts, and reads its term, its vote and its log from its disk.'],
      [790, 'S3 asks for a vote in term 1. S2 has forgotten nothing, and refuses.'],
      [1000, 'S3 does not lead, so it refuses the write x=2. There is still one leader and one history.'],
    ],
    without: [
      [600, 'Now S1 is cut off. S2 restarts with an empty disk: it has forgotten its vote and x=1.'],
      [790, 'S3 asks for a vote in term 1, and S2 votes in that term for the second time.'],
    ],
  },
  6: {
    both: [
      [400, 'The leader S1 is cut off. Nothing tells it so.'],
      [640, 'S2 wins term 2. S1 still believes that it leads.'],
      [900, 'S2 commits x=1 and tells the client that the write is done. Next, the client reads from both leaders.'],
    ],
    with: [
      [1030, 'Both leaders hold the read, and send heartbeats to learn whether a majority still follows them.'],
      [1120, 'S3 has confirmed S2, so S2 answers x=1.'],
      [1500, 'No server confirms S1, so its read still waits. The client gets no answer there, and so no wrong answer.'],
    ],
  },
  7: {
    both: [[500, 'S3 is cut off, and no longer hears the leader.']],
    with: [
      [920, 'S3 times out. It first asks whether it could win, and keeps its term.'],
      [1940, 'No server answers, so S3 stays in term 1, however often it times out.'],
      [2340, 'The line works again, and S3 follows S1. The leader was not disturbed.'],
    ],
    without: [
      [980, 'S3 times out and raises its term to 2.'],
      [2220, 'S3 raised its term at every timeout. It is in term 4 when the line works again.'],
      [2270, 'S1 sees term 4 and steps down, although it was healthy. The cluster has no leader.'],
      [2440, 'S3 has won an election that was not needed. The lamps stay green, but no write could commit meanwhile.'],
    ],
  },
  8: {
    both: [
      [700, 'S3 is down, and has missed three writes.'],
      [900, 'S1 replaces its applied entries with a snapshot. It can no longer send those entries.'],
      [1160, 'S3 is back and rejects an append, because its log ends at entry 1.'],
    ],
    with: [
      [1230, 'S1 sends its snapshot instead of the entries.'],
      [1300, 'S3 has installed the snapshot and is up to date.'],
    ],
    without: [
      [
        1700,
        'S1 has nothing that it could send, so S3 stays behind. The lamps are green, but a crash of S2 would stop all writes.',
      ],
    ],
  },
  9: {
    both: [
      [1100, 'S4 and S5 have joined as learners. They receive the log, but do not vote.'],
      [1500, 'A partition separates S2 and S3. They have not learned of the commit, so they still count three voters.'],
      [1740, 'S2 wins term 2 with the vote of S3: two of three. Now S4 campaigns on the other side.'],
    ],
    with: [
      [
        1200,
        'Both are proposed as voters. S1 appends the change for S4, and refuses the second change while the first is pending.',
      ],
      [1290, 'The change is committed. S1 now needs three of four voters.'],
      [2000, 'S4 has two votes and needs three of four. Any three of the four include S2 or S3, so term 2 has one leader.'],
    ],
    without: [
      [1200, 'Both are proposed as voters, and S1 appends both changes at once.'],
      [1320, 'Both changes are committed. S1 now needs three of five voters.'],
      [1880, 'S1, S4 and S5 are three of five, and all of them vote for S4.'],
    ],
  },
  10: {
    both: [
      [470, 'In term 1, S1 copies x=1 only to S2.'],
      [800, 'S1 crashed. S5 won term 2 and wrote a different entry 2, but crashes before any other server has it.'],
      [1270, 'S1 has returned and wins term 3. It goes on to copy x=1.'],
      [1800, 'S1 crashes and S5 returns. The log of S5 ends in term 2, which is newer than the logs of S3 and S4.'],
    ],
    with: [
      [1490, 'Three of five servers have x=1. S1 does not commit it, because the entry is from an older term.'],
      [2190, 'S5 wins term 4 with the votes of S3 and S4.'],
      [2600, 'S5 has overwritten x=1, which a majority had stored. The entry was never committed, so no promise is broken.'],
    ],
    without: [[1490, 'Three of five servers have x=1, and S1 commits it, although the entry is from an older term.']],
  },
  11: {
    both: [
      [130, 'S1 and S2 time out together, and each votes for itself in term 1. The vote of S3 will decide.'],
      [160, 'The request of S1 arrives first, and S3 votes for S1.'],
    ],
    with: [
      [190, 'S3 has already voted in term 1, and refuses S2.'],
      [220, 'S1 has two votes of three and leads term 1. S2 cannot get a second vote.'],
    ],
    without: [
      [190, 'The request of S2 arrives, and S3 votes again.'],
      [220, 'S1 has two votes of three and leads term 1. The second vote of S3 is about to reach S2.'],
    ],
  },
}
