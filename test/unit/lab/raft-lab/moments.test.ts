/** Tests how long the Raft lab waits at a caption while it plays. */
import t from 'tap'
import type { LessonRun } from '../../../../lib/lab/raft-lab/lessons.js'
import { readingPauseMs } from '../../../../lib/lab/raft-lab/moments.js'

t.test('playing waits only at a caption that the next one would replace too soon', async (t) => {
  const moments = [100, 120, 2000].map((atMs) => [atMs, 'x'.repeat(100)] as const)
  const run: LessonRun = { link: '', hasRule: true, story: '', endMs: 3000, moments }
  for (const [atMs, speed, expected] of [
    [100, 0.1, 4300],
    [100, 0.02, 3500],
    [100, 1, 430],
    [110, 0.1, 0],
    [120, 0.1, 0],
    [2000, 0.1, 0],
  ] as const)
    t.equal(readingPauseMs(run, atMs, speed), expected, `at ${atMs} and ${speed}×`)
})
