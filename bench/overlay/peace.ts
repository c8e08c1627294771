/** Measures false accusations and steady-state traffic. */
import type { Member, MemberGroup } from './group.js'

/** Statistics of a period in which no member died. */
export interface SteadyStats {
  readonly falseDead: number
  readonly suspicions: number
  readonly nodeHours: number
}

/** Counts false accusations while `disturb` runs. @throws if a member exits meanwhile */
export async function watchPeace(group: MemberGroup, disturb: () => Promise<void>): Promise<SteadyStats> {
  const countBefore = group.accusations.length
  const beganMs = performance.now()
  await Promise.race([disturb(), group.broken])
  const accusations = group.accusations.slice(countBefore)
  return {
    falseDead: accusations.filter(({ type }) => type === 'failed').length,
    suspicions: accusations.filter(({ type }) => type === 'suspect').length,
    nodeHours: ((performance.now() - beganMs) * group.size) / 3_600_000,
  }
}

/** Pauses and resumes each of these members in turn. */
export async function stopInTurn(
  group: MemberGroup,
  members: readonly Member[],
  stoppedMs: number,
  betweenMs: number,
): Promise<void> {
  for (const member of members) {
    group.signal(member, 'SIGSTOP')
    await wait(stoppedMs)
    group.signal(member, 'SIGCONT')
    await wait(betweenMs)
  }
}

type Counted = Pick<MemberGroup, 'size' | 'members' | 'counts'>

/** Average membership traffic per member and second. */
export interface Steady {
  /** Datagrams, and messages over links. */
  readonly packetsPerSecond: number
  /** Payloads, seals and headers. */
  readonly bytesPerSecond: number
  /** The worst health score during the measurement. Above 0, a member sent less than it normally would. */
  readonly worstScore: number
}

/** IP and UDP headers. */
const datagramHeaderBytes = 28
/** A message over a link, as if it went alone: 35 bytes of frame, channel and TLS record, 52 of IP and TCP. */
const linkHeaderBytes = 87
/** Poll rarely, because each poll wakes every member. */
const pollIntervalMs = 3000

/**
 * Waits until all health scores are 0. Members that lagged during the mass start probe less often until then.
 * @throws on timeout, with the remaining scores
 */
export async function untilHealthy(group: Counted, withinMs: number): Promise<void> {
  for (const endMs = performance.now() + withinMs; ; await wait(pollIntervalMs)) {
    const scores = await Promise.all(
      group.members.map(async (member) => ({ ...member, score: (await group.counts(member)).healthScore })),
    )
    const slow = scores.filter(({ score }) => score > 0)
    if (slow.length === 0) return
    if (performance.now() < endMs) continue
    const text = slow.map(({ number, score }) => `member ${number} at ${score}`).join(', ')
    throw new Error(`health scores of all 0: not within ${withinMs / 1000} s, this machine is too busy to count on it (${text})`)
  }
}

export async function countTraffic(group: Counted, forMs: number): Promise<Steady> {
  let worstScore = 0
  const totals = async (): Promise<{ readonly packets: number; readonly bytes: number }> => {
    const all = await Promise.all(group.members.map((member) => group.counts(member)))
    worstScore = Math.max(worstScore, ...all.map(({ healthScore }) => healthScore))
    const sum = (of: (counts: (typeof all)[number]) => number): number => all.reduce((total, counts) => total + of(counts), 0)
    const [datagrams, messages] = [sum((counts) => counts.datagrams), sum(({ linkMessages }) => linkMessages)]
    const payloads = sum(({ datagramBytes, linkBytes }) => datagramBytes + linkBytes)
    return { packets: datagrams + messages, bytes: payloads + datagrams * datagramHeaderBytes + messages * linkHeaderBytes }
  }
  const [before, beganMs] = [await totals(), performance.now()]
  let [after, tookMs] = [before, 0]
  while (tookMs < forMs) {
    await wait(Math.min(pollIntervalMs, forMs - tookMs))
    after = await totals()
    tookMs = performance.now() - beganMs
  }
  const nodeSeconds = (tookMs / 1000) * group.size
  return {
    packetsPerSecond: (after.packets - before.packets) / nodeSeconds,
    bytesPerSecond: (after.bytes - before.bytes) / nodeSeconds,
    worstScore,
  }
}

export function wait(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
