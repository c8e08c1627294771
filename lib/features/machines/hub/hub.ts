/**
 * Carries the calls between managers for an app's replicated state machines. It runs on every manager, and joins the router, with
 * which the leader picks a replica (a "copy"), to the server that runs calls on the local replicas.
 */

import { whenAborted } from '../../../base/async/abort.js'
import { SkeinError } from '../../../base/errors.js'
import { makeId } from '../../../base/ids.js'
import { pause } from '../../../base/pause.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import type { LinkPool } from '../../../overlay/transport/index.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { MachineOp } from '../../../protocol/store/resources/machine/ops.js'
import type { AcceptedOutcome, SubmitOptions } from '../../../protocol/store/store.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import type { OwnMachines } from '../index.js'
import { CopyServer } from './copy-server.js'
import { type MachineCaller, type MachineRequest, readMachineRequest } from './requests.js'
import { MachineRouter } from './router.js'

export interface HubDeps
  extends Pick<FeatureDeps, 'clock' | 'leaderNode' | 'leading' | 'logger' | 'managers' | 'node' | 'random' | 'store'> {
  readonly raft: Pick<RaftRunner, 'read' | 'hears'>
  readonly pool: Pick<LinkPool, 'call' | 'link'>
  readonly machines: Pick<OwnMachines, 'get' | 'named'>
  /** Aborts when this manager's role changes. */
  term(): AbortSignal
}

/** How long a stop waits for checkpoints. Supervisors commonly kill a process 10 s after SIGTERM. */
const closeMs = 5_000
const refreshMs = 60_000
const writeMs = 10_000
/** How often a call checks that the other manager still answers Raft. A paused process keeps its link open. */
const checkIntervalMs = 250

export class MachineHub {
  readonly router: MachineRouter
  readonly #deps: HubDeps
  readonly #server: CopyServer

  constructor(deps: HubDeps) {
    this.#deps = deps
    const { node, store, raft } = deps
    const others = () => deps.managers().filter((each) => each !== node && this.#isResponsive(each))
    this.router = new MachineRouter({ ...deps, call: this.#call, others })
    this.#server = new CopyServer({
      ...deps,
      submit: (ops, options) => this.#submit(ops, options),
      refresh: (name) => this.refresh(name),
      linearizable: (deadlineMs) => raft.read({ deadlineMs }),
      name: () => store.view().node(node)?.name ?? node,
    })
  }

  /** Handles `machine.call` from another manager. */
  async handleCall(value: unknown, signal: AbortSignal): Promise<unknown> {
    const request = readMachineRequest(value)
    const isForLeader = request.type === 'write' || request.type === 'refresh'
    // The request is based on the leader's state, so catch up with that first.
    if (!isForLeader) await this.#deps.raft.read({ deadlineMs: request.deadlineMs, signal })
    return await this.#dispatch(request, { ...request, signal })
  }

  /**
   * Asks the leader for a checkpoint by the version of the code that applied the latest commands. `none`: no running manager has
   * that version.
   */
  async refresh(name: string): Promise<'done' | 'none'> {
    return await this.#call(this.#leader(), 'refresh', { name }, { requestId: makeId(this.#deps.random), deadlineMs: refreshMs })
  }

  /**
   * Prepares for a shutdown, after which another version of the app may start here. Versioned replicas accept no more commands,
   * and leave a checkpoint. Never rejects.
   */
  async close(quorumGone: AbortSignal): Promise<void> {
    const { store, machines, clock } = this.#deps
    const over = new AbortController()
    const unlisten = whenAborted(quorumGone, () => over.abort())
    const checkpoint = async (name: string): Promise<void> => {
      // A leader that stops too may hand over meanwhile. Without any leader the quorum is gone, and waiting is useless.
      for (let attempts = 0; attempts < 3 && !over.signal.aborted; attempts++) {
        if ((await this.refresh(name).catch(() => undefined)) !== undefined) return
        await pause(clock, checkIntervalMs, over.signal)
      }
    }
    const work = async (): Promise<void> => {
      await this.#server.close()
      const names = [...store.view().machines.all()].map(({ name }) => name)
      await Promise.all(names.filter((name) => (machines.get(name)?.version ?? 0) > 0).map(checkpoint))
    }
    await Promise.race([work(), pause(clock, closeMs, over.signal)])
    over.abort()
    unlisten()
  }

  stop(): void {
    this.#server.stop()
  }

  #dispatch(request: MachineRequest, head: CallHead): Promise<unknown> {
    switch (request.type) {
      case 'report':
        return Promise.resolve(this.#server.report(request.name))
      case 'decode':
        return Promise.resolve(this.#server.decode(request))
      case 'propose':
        return this.#server.propose(request, head)
      case 'query':
        return this.#server.query(request, head)
      case 'checkpoint':
        return this.#server.checkpoint(request.name)
      case 'write':
        return this.#deps.leading() ? this.router.write(request, head) : Promise.reject(notLeader())
      case 'refresh':
        return this.#deps.leading() ? this.router.refresh(request.name) : Promise.reject(notLeader())
    }
  }

  readonly #call: MachineCaller = (node, type, params, head) => {
    const { requestId, deadlineMs, by } = head
    const request = { type, ...params, requestId, deadlineMs, ...(by !== undefined && { by }) } as MachineRequest
    return (node === this.#deps.node ? this.#dispatch(request, head) : this.#send(node, request, head.signal)) as never
  }

  async #send(node: string, request: MachineRequest, signal: AbortSignal | undefined): Promise<unknown> {
    const { pool, clock } = this.#deps
    const over = new AbortController()
    const undo = [
      whenAborted(signal, () => over.abort()),
      clock.every(checkIntervalMs, () => this.#isResponsive(node) || over.abort()),
    ]
    try {
      return await pool.call(node, 'machine.call', request, { deadlineMs: Math.max(1, request.deadlineMs), signal: over.signal })
    } catch (cause) {
      if (!over.signal.aborted || signal?.aborted) throw cause
      throw new SkeinError('ERR_SKEIN_LINK_LOST', `manager ${node} no longer responds`, { node }, { cause })
    } finally {
      for (const each of undo) each()
    }
  }

  #isResponsive(node: string): boolean {
    const { store, raft, pool } = this.#deps
    const raftId = store.view().node(node)?.raftId
    return raftId !== undefined && raft.hears(raftId) && pool.link(node) !== undefined
  }

  /** Resolves once this manager's tables include the write. */
  #submit(ops: readonly MachineOp[], options: SubmitOptions): Promise<AcceptedOutcome> {
    return this.#deps.leading() ? this.#deps.store.submit(ops, options) : this.#submitThroughLeader(ops, options)
  }

  async #submitThroughLeader(ops: readonly MachineOp[], options: SubmitOptions): Promise<AcceptedOutcome> {
    const { random, raft } = this.#deps
    const { requestId = makeId(random), deadlineMs = writeMs, by, signal } = options
    const accepted = await this.#call(this.#leader(), 'write', { ops }, { requestId, deadlineMs, by, ...(signal && { signal }) })
    try {
      await raft.read({ deadlineMs })
    } catch (cause) {
      // The read's own error would wrongly imply that nothing was written.
      throw new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'the write has not reached this manager yet', { requestId }, { cause })
    }
    return accepted
  }

  #leader(): string {
    const leader = this.#deps.leaderNode()
    if (leader === undefined) throw notLeader()
    return leader
  }
}

function notLeader(): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is not the leader; ask again', { leader: undefined })
}
