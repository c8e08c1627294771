/** The rows measured on members that are processes of this machine. */

import { cpuMsOf } from '../raft/cluster.js'
import { atMost, informationalRow, median, percentile, type Row, rowsOrFault, skipped } from '../report.js'
import type { Arguments, Part } from './arguments.js'
import { type Known, killOne } from './crash.js'
import { MemberGroup } from './group.js'
import { loseAtRandom } from './loss.js'
import { killMemberlist, memberlistSkipReason } from './memberlist.js'
import { countTraffic, stopInTurn, untilHealthy, wait, watchPeace } from './peace.js'

const formedMaxMs = 15_000
/** Formation is CPU-bound and so varies on a shared machine. Measure it several times. */
const formations = 3
const firstMaxMs = 500
const knownMaxMs = 1500
const packetsMax = 3
const bytesMax = 350
const stopped = { members: 5, forMs: 20_000, betweenMs: 3000 } as const
/** Each namespace needs a veth link, and ten minutes with few members reveal more than one minute with many. */
const lossy = { members: 16, rate: 0.2 } as const
const trafficMs = 30_000
/** A member at the worst score probes every nine seconds, and each probe that succeeds lowers it by one. */
const healthyWithinMs = 300_000
/** Time for gossip to settle after the group forms. */
const settleMs = 5000

/** Separately measured times of memberlist 0.2.2 (LAN settings) at 3 and 100 members. Used when it cannot run here. */
const memberlistApart: ReadonlyMap<number, Known> = new Map([
  [3, { firstMs: 6000, allMs: 6000 }],
  [100, { firstMs: 9970, allMs: 10_380 }],
])
const small = 3
/** Label for the figures of these processes. */
const alone = 'members (membership alone)'
/** Each memberlist kill takes ten seconds and is only for comparison. */
const rivalKillsMax = 5

type RecordResult = (what: string, result: object) => void

/** Parts that need a large group share one. A failed part becomes a missed row, and the other parts still run. */
export async function processRows(
  { only, members, kills, minutes }: Pick<Arguments, 'only' | 'members' | 'kills' | 'minutes'>,
  record: RecordResult,
): Promise<Row[]> {
  const rows: Row[] = []
  const wants = (...names: readonly Part[]): boolean => names.some((name) => only.has(name))
  const add = async (what: string, action: () => Promise<readonly Row[]>): Promise<void> =>
    void rows.push(...(await rowsOrFault(what, action)))
  const rivals = new Map(memberlistApart)
  if (wants('memberlist'))
    await add('memberlist', () => memberlistRows([small, members], Math.min(kills, rivalKillsMax), rivals, record))
  if (wants('killed')) await add(`one of ${small} killed`, () => smallRows(kills, rivals.get(small), record))
  if (wants('formed', 'killed', 'traffic', 'stopped')) {
    await add(`a group of ${members}`, async () => {
      const [group, formed] = await formGroup(members, wants('formed'), record)
      try {
        rows.push(...formed)
        if (wants('traffic', 'killed', 'stopped')) await wait(settleMs)
        if (wants('traffic')) await add('probing in peace', () => trafficRows(group))
        if (wants('stopped')) await add('some stopped in turn', () => stoppedRows(group, record))
        if (wants('killed')) await add(`one of ${members} killed`, () => killedRows(group, kills, rivals.get(members), record))
        return []
      } finally {
        await group.stop()
      }
    })
  }
  if (wants('loss')) await add('loss', () => lossRows(minutes, record))
  return rows
}

/** Forms a group to measure. If `isTimed`, first forms several throwaway groups and also returns rows of formation times. */
async function formGroup(
  members: number,
  isTimed: boolean,
  record: RecordResult,
): Promise<readonly [MemberGroup, readonly Row[]]> {
  const form = async (): Promise<MemberGroup> => {
    const group = await MemberGroup.form({ members })
    record('formed', { members, ms: group.formedMs, cpuMs: cpuMsOf(group.members.map(({ pid }) => pid)) })
    return group
  }
  if (!isTimed) return [await form(), []]
  await MemberGroup.forgetCode()
  const cold = await form()
  await cold.stop()
  const formedMs: number[] = []
  for (let earlier = 1; earlier < formations; earlier++) {
    const group = await form()
    await group.stop()
    formedMs.push(group.formedMs)
  }
  const group = await form()
  const first = formedRow(`${members} ${alone} started for the first time`, [cold.formedMs])
  return [group, [first, formedRow(`${members} ${alone} started again`, [...formedMs, group.formedMs])]]
}

function formedRow(what: string, formedMs: readonly number[]): Row {
  const of = formedMs.length > 1 ? `, median of ${formedMs.length}` : ''
  return atMost(`${what} → each knows all alive${of}, ms`, Math.round(median(formedMs)), formedMaxMs, 'ms')
}

async function trafficRows(group: MemberGroup): Promise<Row[]> {
  await untilHealthy(group, healthyWithinMs)
  const { packetsPerSecond, bytesPerSecond, worstScore } = await countTraffic(group, trafficMs)
  const packets = Math.round(packetsPerSecond * 100) / 100
  const name = `of one of ${group.size} ${alone}`
  const health = `(worst health score meanwhile: ${worstScore})`
  return [
    atMost(`probing in peace, packets/s ${name}`, packets, packetsMax, health),
    atMost(`probing in peace, B/s ${name}, with seals and headers`, Math.round(bytesPerSecond), bytesMax, `B/s ${health}`),
  ]
}

async function stoppedRows(group: MemberGroup, record: RecordResult): Promise<Row[]> {
  const victims = group.members.slice(-stopped.members)
  const steady = await watchPeace(group, () => stopInTurn(group, victims, stopped.forMs, stopped.betweenMs))
  await group.untilComplete()
  record('stopped', steady)
  const seconds = stopped.forMs / 1000
  const metric = `false deaths while ${stopped.members} of ${group.size} ${alone} are SIGSTOPped for ${seconds} s in turn`
  return [atMost(metric, steady.falseDead, 0, '')]
}

async function killedRows(group: MemberGroup, kills: number, rival: Known | undefined, record: RecordResult): Promise<Row[]> {
  const all: Known[] = []
  // Any member can be the victim, including the seed members.
  for (let time = 1; time <= kills; time++) {
    const victim = group.members[(time * 37) % group.size]
    if (victim === undefined) continue
    all.push(await killOne(group, victim))
    record(`killed, ${time} of ${kills}`, all.at(-1) ?? {})
  }
  const name = `one of ${group.size} ${alone} SIGKILLed →`
  const p99Ms = Math.round(
    percentile(
      all.map(({ allMs }) => allMs),
      0.99,
    ),
  )
  return [
    atMost(`${name} the first knows, median of ${kills}, ms`, medianOf(all, 'firstMs'), firstMaxMs, 'ms', rival?.firstMs),
    atMost(`${name} all know, median of ${kills}, ms`, medianOf(all, 'allMs'), knownMaxMs, 'ms', rival?.allMs),
    atMost(`${name} all know, p99, ms`, p99Ms, knownMaxMs, 'ms'),
  ]
}

async function smallRows(kills: number, rival: Known | undefined, record: RecordResult): Promise<Row[]> {
  const group = await MemberGroup.form({ members: small })
  try {
    // Members learn that an address is dialable once a link is up. A member that dies earlier gets a two-second grace period.
    await wait(settleMs)
    return await killedRows(group, kills, rival, record)
  } finally {
    await group.stop()
  }
}

/** Measures memberlist here and replaces the stored figures in `rivals`. */
async function memberlistRows(
  sizes: readonly number[],
  kills: number,
  rivals: Map<number, Known>,
  record: RecordResult,
): Promise<Row[]> {
  const skipReason = memberlistSkipReason()
  if (skipReason !== undefined) return [skipped('memberlist in the same run', '–', skipReason)]
  const rows: Row[] = []
  for (const members of sizes) {
    const all = await killMemberlist(members, kills, (time, known) => record(`memberlist, ${members}, killed ${time}`, known))
    const known = { firstMs: medianOf(all, 'firstMs'), allMs: medianOf(all, 'allMs') }
    rivals.set(members, known)
    const name = `memberlist in this run, one of ${members} SIGKILLed →`
    rows.push(
      {
        ...informationalRow(`${name} the first knows, median of ${kills}, ms`, 0, known.firstMs, 'less'),
        skein: null,
        ratio: null,
      },
      { ...informationalRow(`${name} all know, median of ${kills}, ms`, 0, known.allMs, 'less'), skein: null, ratio: null },
    )
  }
  return rows
}

function medianOf(all: readonly Known[], field: keyof Known): number {
  return Math.round(median(all.map((known) => known[field])))
}

async function lossRows(minutes: number, record: RecordResult): Promise<Row[]> {
  const { members, rate } = lossy
  const metric = `false deaths in ${minutes} min at ${100 * rate} % loss, ${members} ${alone} in namespaces`
  const steady = await loseAtRandom(members, rate, minutes * 60_000)
  if ('skipped' in steady) return [skipped(metric, '≤ 0', steady.skipped)]
  record('loss', steady)
  return [atMost(metric, steady.falseDead, 0, '')]
}
