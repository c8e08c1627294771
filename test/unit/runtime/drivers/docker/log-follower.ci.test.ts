/**
 * Tests `LogFollower`. Docker can skip rotated log files when a reader falls behind. The follower suspects this when it is at
 * least 64 KiB behind, and the timestamps jump by 50 ms or more within that backlog. It then requests the log again from its last
 * line. If that line is gone, or the container is being removed (`canOpen` is false), it inserts a notice that lines are missing.
 */
import t from 'tap'
import { LogFollower } from '../../../../../lib/runtime/drivers/docker/log-follower.js'

/**
 * Follows a fake log and returns its lines, with `gap` for each notice. `responses` lists the lines that each request returns, as
 * timestamps in ms. Each line stands for a whole log file. The first is received at 1,000 ms, long after the burst.
 */
async function follow(responses: number[][], { canOpen = true, lineBytes = 70_000 } = {}): Promise<string> {
  let nowMs = 0
  const follower = new LogFollower({
    async *open() {
      for (const atMs of responses.shift() ?? []) {
        nowMs = 1_000
        yield { stream: 'stdout', at: new Date(atMs), lines: [Buffer.from(`${atMs}`.padEnd(lineBytes))] }
      }
    },
    canOpen: () => canOpen,
    wallMs: () => nowMs,
  })
  const texts: string[] = []
  for await (const { lines } of follower.read()) texts.push(Buffer.concat(lines).toString().trim())
  return texts.join(' ').replace(/\[skein: lines are missing.*?\]/g, 'gap')
}

t.test('a follower that is behind fetches skipped lines, or marks their place', async (t) => {
  const skipping = [100, 300]
  t.equal(await follow([skipping, [100, 200, 300]]), '100 200 300')
  t.equal(await follow([skipping, [200, 300]]), '100 gap 200 300', 'the engine no longer has the last line that was read')
  t.equal(await follow([skipping], { canOpen: false }), '100 gap 300')
})

t.test('a jump in the timestamps causes no new request without a backlog, or for a line written after it', async (t) => {
  t.equal(await follow([[100, 300]], { lineBytes: 10 }), '100 300')
  t.equal(await follow([[100, 110, 1_500]]), '100 110 1500')
})
