/**
 * Tests `CongestionWindow`, which limits the unread data on a connection so that heartbeats do not wait behind large transfers.
 * The sender inserts marks between frames, and the receiver acknowledges each mark when it has read that far.
 */
import t from 'tap'
import { CongestionWindow } from '../../../../lib/overlay/transport/congestion-window.js'

const frameBytes = 16 * 1024

/**
 * Simulates sending `frames` over a line of limited bandwidth, whose socket could buffer all of them at once. `aheadBytes` of
 * other traffic are already queued. Returns the total time, the longest queueing delay and the number of delays over two seconds.
 */
function transfer(bytesPerSecond: number, frames: number, latencyMs = 1, aheadBytes = 0) {
  const congestionWindow = new CongestionWindow()
  const responses: { readonly mark: number; readonly atMs: number }[] = []
  let [nowMs, lineFreeMs] = [0, (1000 * aheadBytes) / bytesPerSecond]
  const waits: number[] = []
  const probe = congestionWindow.begins(0)
  if (probe !== undefined) responses.push({ mark: probe, atMs: lineFreeMs + 2 * latencyMs })
  for (let left = frames; left > 0;) {
    if (congestionWindow.hasCapacity) {
      const mark = congestionWindow.sent(frameBytes, nowMs)
      lineFreeMs = Math.max(lineFreeMs, nowMs) + (1000 * frameBytes) / bytesPerSecond
      if (mark !== undefined) responses.push({ mark, atMs: lineFreeMs + 2 * latencyMs })
      left--
      waits.push(lineFreeMs - nowMs)
      continue
    }
    const response = responses.shift()
    if (response === undefined) throw new Error('it stands still: nothing is to come that would let it go on')
    nowMs = response.atMs
    congestionWindow.read(response.mark, nowMs)
  }
  return { tookMs: lineFreeMs, worstMs: Math.max(...waits), overTwoSeconds: waits.filter((waitMs) => waitMs > 2_000).length }
}

t.test('on a slow line a large transfer uses the full bandwidth without delaying heartbeats for long', async (t) => {
  for (const kilobits of [256, 1000, 3000, 10_000]) {
    const bytesPerSecond = (kilobits * 1000) / 8
    const { tookMs, worstMs } = transfer(bytesPerSecond, 200)
    t.ok(worstMs < 1_600, `at ${kilobits} kbit/s it waits ${Math.round(worstMs)} ms at most`)
    t.ok(tookMs < (1.1 * 1000 * 200 * frameBytes) / bytesPerSecond, `${Math.round(tookMs)} ms for 3 MB`)
  }
})

t.test('later marks correct a base round-trip time that other traffic inflated', async (t) => {
  for (const [kilobits, aheadBytes] of [
    [256, 48 * 1024],
    [1000, 256 * 1024],
  ] as const) {
    const { overTwoSeconds } = transfer((kilobits * 1000) / 8, 250, 1, aheadBytes)
    t.ok(overTwoSeconds < 10, `at ${kilobits} kbit/s ${overTwoSeconds} of 250 frames waited longer than a heartbeat may`)
  }
})

t.test('on a fast line the window barely reduces throughput, even at a higher latency', async (t) => {
  const gigabit = 125_000_000
  const aloneMs = (1000 * 20_000 * frameBytes) / gigabit
  t.ok(transfer(gigabit, 20_000).tookMs < 1.1 * aloneMs)
  t.ok(transfer(gigabit, 20_000, 10).tookMs < 1.2 * aloneMs, 'at a round trip of 20 ms')
})

t.test('a distant peer gets the same throughput as a near peer, because latency is not queueing', async (t) => {
  for (const latencyMs of [150, 300, 1000]) {
    // A megabyte, in as many round trips as it takes to double 32 KiB up to it.
    const { tookMs } = transfer(12_500_000, 64, latencyMs)
    t.ok(tookMs < 8 * 2 * latencyMs, `${Math.round(tookMs)} ms at a round trip of ${2 * latencyMs}`)
  }
  for (const kilobits of [256, 1000]) {
    const { worstMs } = transfer((kilobits * 1000) / 8, 200, 150)
    t.ok(worstMs < 1_900, `at ${kilobits} kbit/s a heartbeat waits ${Math.round(worstMs)} ms at most`)
  }
})
