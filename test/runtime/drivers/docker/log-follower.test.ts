/**
 * Tests `LogFollower`. Docker can skip rotated log files when a reader falls behind, so the follower requests the log again, or
 * inserts a notice that lines are missing.
 */
import t from 'tap'
import { LogFollower } from '../../../../lib/runtime/drivers/docker/log-follower.js'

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
  t.equal(await follow([skipping, [200, 300]]), '100 gap 200 300', 'the engine has deleted the place')
  t.equal(await follow([skipping], { canOpen: false }), '100 gap 300')
})

t.test('a pause of the container causes no new request', async (t) => {
  t.equal(await follow([[100, 300]], { lineBytes: 10 }), '100 300')
  t.equal(await follow([[100, 110, 1_500]]), '100 110 1500')
})
