/**
 * The bootstrap phase of one simulated app instance. Founders are new managers that agree on a cluster's initial members through
 * Paxos, after probing the other addresses for an existing cluster. Uses the real Paxos core and probes, as the production
 * `Bootstrap` class does, over a simulated network and disk.
 */
import {
  type AcceptorState,
  FoundingCore,
  type PaxosEffects,
  type PaxosRequest,
  type PaxosResponse,
} from '../../../lib/peer/founding/paxos.js'
import { JoinProbes, unreachableMs } from '../../../lib/peer/founding/probes.js'
import type { Instance } from './instance.js'
import { Cluster } from './replica.js'

export class Founder {
  readonly #host: Instance
  /** The number of managers that are expected to bootstrap the cluster together. */
  readonly #expect: number
  readonly #core: FoundingCore<Cluster>
  readonly #probes = new JoinProbes()
  /** The deadlines of the calls in flight. */
  readonly #calls = new Map<string, number>()
  #savedAtMs = 0

  constructor(host: Instance, expect: number) {
    this.#host = host
    this.#expect = expect
    this.#core = new FoundingCore(attendeeOf(host), expect, host.sim.random, host.disk.memory)
  }

  /**
   * Probes every other address in DNS, and advances Paxos. A bootstrap waits while an address may belong to an existing cluster.
   */
  tick(): void {
    const { sim, id } = this.#host
    this.#probes.list(
      sim
        .lookup()
        .filter((each) => each !== id)
        .map(String),
      sim.now,
    )
    for (const address of this.#probes.addresses) this.#request(address, { type: 'hello' })
    this.#carryOut(this.#core.tick(sim.now, this.#probes.mayBootstrap(sim.now)))
  }

  handleRequest(question: PaxosRequest<Cluster>, reply: (response: PaxosResponse<Cluster>) => void): void {
    const { answer, memory } = this.#core.handleRequest(question, this.#probes.mayBootstrap(this.#host.sim.now))
    if (question.type === 'hello') reply(answer)
    else this.#save(memory, () => reply(answer))
  }

  #request(address: string, question: PaxosRequest<Cluster>): void {
    const [host, { sim }, id, call] = [this.#host, this.#host, Number(address), `${question.type} ${address}`]
    if (id === host.id) {
      this.handleRequest(question, (response) => this.#onResponse(host, response))
      return
    }
    if (sim.now < (this.#calls.get(call) ?? 0)) return
    if (sim.isRefused(host, id)) {
      this.#probes.saw(address, 'closed', sim.now)
      return
    }
    const deadlineMs = sim.now + this.#core.callMs
    this.#calls.set(call, deadlineMs)
    // An address that accepts the connection counts as unresponsive until its reply arrives.
    if (sim.reach(host, id) !== undefined) this.#probes.saw(address, 'unresponsive', sim.now)
    else host.after(unreachableMs, () => this.#probes.saw(address, 'unreachable', sim.now))
    sim.send(host, id, (to) => {
      const reply = (response: PaxosResponse<Cluster>): void =>
        sim.send(to, host.id, () => {
          if (sim.now > deadlineMs) return
          this.#calls.delete(call)
          this.#onResponse(to, response)
        })
      // An instance that already runs Raft replies with its cluster instead of taking part in Paxos.
      if (to.replica === undefined) to.founder?.handleRequest(question, reply)
      else reply({ type: 'decided', value: to.replica.cluster })
    })
  }

  #onResponse(from: Instance, response: PaxosResponse<Cluster>): void {
    this.#probes.saw(`${from.id}`, response.type === 'decided' ? 'member' : 'founder', from.sim.now)
    this.#carryOut(this.#core.onResponse(attendeeOf(from), response, from.sim.now))
  }

  /**
   * Executes the Paxos core's output. First `memory`, the acceptor state, is saved. Then `request` is sent, a decided `outcome`
   * is reported, and for `make` a new cluster with the given members is built as the value to propose.
   */
  #carryOut({ memory, request, make, outcome }: PaxosEffects<Cluster>): void {
    const { sim } = this.#host
    this.#save(memory, () => {
      if (this.#host.founder !== this) return
      if (request !== undefined) for (const { address } of request.to) this.#request(address, request.question)
      if (outcome?.type === 'decided') this.#host.decided(outcome.value)
      if (make === undefined) return
      const disks = make.members.flatMap(({ id }) => sim.hosts.get(Number(id))?.disk ?? [])
      this.#carryOut(this.#core.made(make.ballot, new Cluster(disks, this.#expect, sim.now)))
    })
  }

  /**
   * Saves the Paxos acceptor state, if any, to the simulated disk. Calls `then` once this save and all earlier ones are complete.
   */
  #save(memory: AcceptorState<Cluster> | undefined, then: () => void): void {
    const { sim, disk } = this.#host
    this.#savedAtMs = Math.max(this.#savedAtMs, sim.now) + (memory === undefined ? 0 : sim.saveMs)
    this.#host.after(this.#savedAtMs - sim.now, () => {
      if (memory !== undefined) disk.memory = memory
      then()
    })
  }
}

function attendeeOf({ id }: Instance) {
  return { id: `${id}`, name: `${id}`, address: `${id}` }
}
