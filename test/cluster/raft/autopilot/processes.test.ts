/**
 * Tests with real processes that the Raft autopilot replaces a killed voter with a learner. Each child runs one peer that wants
 * three voters, and whose state machine sums the numbers of `add` requests.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { freshDir } from '../../../support/cluster.js'
import type { ChildMessage, MemberOptions, MemberRequest } from './member-process.js'

const program = fileURLToPath(new URL('member-process.js', import.meta.url))

/** Child processes whose messages this process relays. */
class Processes {
  readonly #children = new Map<number, ChildProcess>()
  readonly #checks = new Set<() => void>()
  #response = Promise.withResolvers<number>()
  leader = 0
  #term = 0
  voters: readonly number[] = []
  learners: readonly number[] = []

  start(options: MemberOptions): void {
    const { id } = options
    const child = fork(program, [JSON.stringify(options)])
    this.#children.set(id, child)
    child.on('message', (message: ChildMessage) => {
      if (message.type === 'frame') this.#send(message.to, { type: 'frame', from: id, frame: message.frame })
      else this.#onReport(id, message)
      for (const check of [...this.#checks]) check()
    })
  }

  #onReport(from: number, message: Exclude<ChildMessage, { type: 'frame' }>): void {
    if (message.type === 'answer') this.#response.resolve(message.value)
    if (message.type === 'leads' && message.term > this.#term) [this.leader, this.#term] = [from, message.term]
    if (message.type === 'members' && from === this.leader) ({ voters: this.voters, learners: this.learners } = message)
  }

  /** Sends a request to the leader and resolves with its response. */
  request(request: Exclude<MemberRequest, { type: 'frame' }>): Promise<number> {
    this.#response = Promise.withResolvers()
    this.#send(this.leader, request)
    return this.#response.promise
  }

  async kill(id: number): Promise<void> {
    const child = this.#children.get(id)
    this.#children.delete(id)
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const gone = once(child, 'exit')
    child.kill('SIGKILL')
    await gone
  }

  async end(): Promise<void> {
    await Promise.all([...this.#children.keys()].map((id) => this.kill(id)))
  }

  until(condition: () => boolean): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const check = (): void => {
      if (!condition()) return
      this.#checks.delete(check)
      resolve()
    }
    this.#checks.add(check)
    check()
    return promise
  }

  #send(to: number, request: MemberRequest): void {
    // Ignore the error from a child that has exited.
    this.#children.get(to)?.send(request, () => undefined)
  }
}

async function fiveMembers(t: Test): Promise<Processes> {
  const dir = freshDir(t)
  const processes = new Processes()
  t.teardown(() => processes.end())
  const bootstrap = [1, 2, 3]
  for (const id of bootstrap) processes.start({ id, dir: join(dir, String(id)), bootstrap })
  for (const id of [4, 5]) processes.start({ id, dir: join(dir, String(id)) })
  await processes.until(() => processes.leader !== 0)
  for (const id of [4, 5]) await processes.request({ type: 'add-learner', id })
  return processes
}

t.test(
  'real processes: a voter is killed for ever, a learner takes its place, and then another',
  { timeout: 60_000 },
  async (t) => {
    const group = await fiveMembers(t)
    t.equal(await group.request({ type: 'add', add: 1 }), 1)
    for (const [round, spare] of [1, 0].entries()) {
      const lost = group.voters.find((id) => id !== group.leader) as number
      await group.kill(lost)
      await group.until(() => group.voters.length === 3 && !group.voters.includes(lost))
      t.equal(group.learners.length, spare)
      t.equal(await group.request({ type: 'add', add: 1 }), round + 2, 'writes went on')
    }
  },
)

t.test('real processes: the leader is killed for ever, and its successor fills the place', { timeout: 60_000 }, async (t) => {
  const group = await fiveMembers(t)
  const lost = group.leader
  await group.kill(lost)
  await group.until(() => group.leader !== lost)
  await group.until(() => group.voters.length === 3 && !group.voters.includes(lost))
  t.equal(group.learners.length, 1)
  t.equal(await group.request({ type: 'add', add: 1 }), 1)
})
