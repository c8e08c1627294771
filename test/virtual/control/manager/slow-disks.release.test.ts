/**
 * Seeded histories of real managers whose disks are slow, while one at a time stops, crashes or is cut off. A slow disk is no failure, so
 * writes must resume after each step, and the elections must end. `SKEIN_DISK_SEEDS=FIRST-LAST` chooses other seeds.
 */
import t, { type Test } from 'tap'
import { pick, type Random, seededRandom } from '../../../../lib/base/random.js'
import { isJoint } from '../../../../lib/raft/core/membership.js'
import { split, type TestNode } from '../../../cluster/test-nodes.js'
import { clock, pass } from '../../support.js'
import { nodesWithBadDisks } from './bad-disks.js'

const syncsMs = [0, 0, 300, 700, 1_200, 1_900, 2_200, 3_000]
/** The waits between elections are random. Five voters with the slowest disks usually need 25 s, and seldom twice that. */
const resumesWithinMs = 90_000
const stepsCount = 8

class History {
  readonly story: string[] = []
  readonly #random: Random
  readonly #cluster: ReturnType<typeof nodesWithBadDisks>
  #away: { readonly node: TestNode; comeBack(): void } | undefined
  readonly #starting = new Set<TestNode>()

  constructor(t: Test, seed: number) {
    this.#random = seededRandom(seed)
    const names = this.#oneOf(['abc', 'abc', 'abcd', 'abcde'])
    const managers = this.#oneOf(['auto', 'auto', 3, 'all'] as const)
    this.#cluster = nodesWithBadDisks(t, names, { managers })
    this.#note(`${names} with managers: ${managers}`)
  }

  async start(): Promise<void> {
    const { nodes, raftOf, votersBy } = this.#cluster
    const [first, ...others] = nodes as [TestNode, ...TestNode[]]
    const join = await (await first.start()).invite('manager')
    for (const node of others) await pass(1_000).then(() => node.start({ join }))
    await pass(12_000)
    const leader = this.#oneOf([...votersBy('a')])
    if (leader !== 'a') await raftOf('a').transferLeadership(raftOf(leader).status().id)
  }

  async step(): Promise<void> {
    this.#changeDisk()
    await pass(this.#oneOf([0, 10_000]))
    if (this.#away === undefined) await this.#takeOneAway()
    else this.bringBack()
    await pass(this.#oneOf([0, 500, 3_000, 15_000]))
  }

  bringBack(): void {
    this.#away?.comeBack()
    if (this.#away !== undefined) this.#note(`${this.#away.node.name} returns`)
    this.#away = undefined
  }

  /** Whether a write is acknowledged in time, through the manager with the fastest disk. */
  async writes(): Promise<boolean> {
    const { syncMsOf } = this.#cluster
    const [node] = this.#present.toSorted((a, b) => (syncMsOf.get(a.name) ?? 0) - (syncMsOf.get(b.name) ?? 0)) as [TestNode]
    for (const beganMs = clock.now(); clock.now() - beganMs < resumesWithinMs; await pass(500)) {
      const [write] = await Promise.allSettled([node.peer.kv.put('order', 'paid', { deadlineMs: 20_000 })])
      if (write.status === 'rejected') continue
      this.#note(`  a write took ${Math.round(clock.now() - beganMs)} ms`)
      return true
    }
    this.#note('  no write')
    return false
  }

  get term(): number {
    return Math.max(...this.#present.map(({ name }) => this.#cluster.raftOf(name).status().term))
  }

  get #present(): readonly TestNode[] {
    return this.#cluster.nodes.filter((node) => node !== this.#away?.node && !this.#starting.has(node))
  }

  #oftenLeader(): TestNode {
    const leaders = this.#present.filter(({ name }) => this.#cluster.raftOf(name).status().role === 'leader')
    return this.#oneOf([...this.#present, ...leaders, ...leaders])
  }

  #changeDisk(): void {
    const [{ name }, syncMs] = [this.#oftenLeader(), this.#oneOf(syncsMs)]
    this.#cluster.syncMsOf.set(name, syncMs)
    this.#note(`${name} syncs in ${syncMs} ms`)
  }

  async #takeOneAway(): Promise<void> {
    const node = this.#oftenLeader()
    const others = this.#cluster.nodes.filter((other) => other !== node)
    if (this.#starting.size > 0) return
    if (this.#random() < 0.3) {
      this.#note(`${node.name} stops`)
      await node.stop()
      const restart = (): void => {
        this.#starting.add(node)
        void node.start().then(() => this.#starting.delete(node))
      }
      this.#away = { node, comeBack: restart }
    } else if (this.#toleratesFailure) {
      const how = this.#oneOf(['silent', 'refused'] as const)
      this.#note(`${node.name} is cut off: ${how}`)
      this.#away = { node, comeBack: split([node], others, how) }
    }
  }

  /** Three or more vote, and no change of voters can be waiting in the log. */
  get #toleratesFailure(): boolean {
    return this.#present.every(({ name }) => {
      const { conf, lastIndex, appliedIndex } = this.#cluster.raftOf(name).status()
      return conf.voters.length >= 3 && !isJoint(conf) && appliedIndex === lastIndex
    })
  }

  #note(event: string): void {
    const states = this.story.length === 0 ? [] : this.#present.map(({ name }) => this.#describe(name))
    this.story.push(`${(clock.now() / 1_000).toFixed(1)} s  ${event}  ${states.join(' ')}`)
  }

  #describe(name: string): string {
    const { role, term } = this.#cluster.raftOf(name).status()
    return `${name}:${role}/${term}/${this.#cluster.votersBy(name)}`
  }

  #oneOf<T>(items: readonly T[]): T {
    return pick(this.#random, items) as T
  }
}

const [firstSeed = 1, lastSeed = firstSeed] = (process.env.SKEIN_DISK_SEEDS ?? '1-40').split('-').map(Number)
t.setTimeout(0)

for (let seed = firstSeed; seed <= lastSeed; seed++)
  t.test(`seed ${seed}`, { timeout: 300_000 }, async (t) => {
    const history = new History(t, seed)
    const check = (holds: boolean, claim: string): boolean => t.ok(holds, claim, { story: history.story.join('\n') })
    await history.start()
    for (let step = 1; step <= stepsCount; step++) {
      await history.step()
      if (!check(await history.writes(), `writes resume after step ${step}`)) return
    }
    history.bringBack()
    await pass(resumesWithinMs)
    const { term } = history
    for (let write = 0; write < 5; write++) if (!check(await pass(5_000).then(() => history.writes()), 'writes go on')) return
    // One transfer to an older manager may still be due, and a slow disk can cost it a second term.
    check(history.term <= term + 2, 'the elections have ended')
  })

for (const how of ['silent', 'refused'] as const)
  for (const followersMs of [
    [3_000, 3_000],
    [0, 5_000],
    [3_000, 3_000, 3_000, 3_000],
    [0, 0, 3_000, 3_000],
  ])
    t.test(`voters that sync in ${followersMs.join(', ')} ms replace a leader that is ${how}`, async (t) => {
      const names = 'abcde'.slice(0, followersMs.length + 1)
      const { nodes, syncMsOf } = nodesWithBadDisks(t, names, { managers: names.length })
      const [leader, ...followers] = nodes as [TestNode, TestNode, ...TestNode[]]
      const join = await (await leader.start()).invite('manager')
      for (const node of followers) await node.start({ join })
      await pass(12_000)
      for (const [at, { name }] of followers.entries()) syncMsOf.set(name, followersMs[at] ?? 0)
      split([leader], followers, how)
      await pass(resumesWithinMs)
      t.equal(await followers[0].peer.kv.increment('orders', 1, { deadlineMs: 20_000 }), 1)
    })
