/**
 * The leader's routing for an app's state machines: passes each call to a manager with a working replica (a "copy"), normally
 * itself. It also switches a machine to another version of its code, once a checkpoint has replaced the tail (the commands since
 * the last checkpoint).
 */

import { isOneOf, isSkeinError, SkeinError } from '../../../base/errors.js'
import { makeId } from '../../../base/ids.js'
import { settlesWithin } from '../../../base/pause.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { plainName } from '../../../model/apps/machine.js'
import type { CopyFault, MachineResponse } from '../../../protocol/contract/apps/machines.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import { countdown } from '../../../protocol/contract/call-options.js'
import type { MethodParams, MethodResult } from '../../../protocol/contract/control.js'
import { fingerprintsOf } from '../../../protocol/contract/fingerprint.js'
import type { AcceptedOutcome, Store } from '../../../protocol/store/store.js'
import {
  type CopyCandidate,
  type CopyChoice,
  chooseForCommand,
  chooseForQuery,
  chooseUpgrade,
  fallbackWritersOf,
  writerOf,
} from './choose-copy.js'
import type { MachineCaller, MachineCalls } from './requests.js'

export interface RouterDeps extends Pick<FeatureDeps, 'clock' | 'node' | 'random'> {
  readonly store: Pick<Store, 'view' | 'submit' | 'barrier'>
  readonly call: MachineCaller
  /** The other managers that respond now. */
  others(): readonly string[]
}

/** A manager that takes longer to report on its copy is left out. */
const reportMs = 1_000
/** Enough for the largest state. */
const checkpointMs = 60_000
/** How often a replica is chosen for one call. Between a choice and its use, the replica can fail or more commands can arrive. */
const choicesMax = 4
/** Connection errors, which do not reveal whether the call was executed. */
const connectionErrorCodes = [
  'ERR_SKEIN_LINK_LOST',
  'ERR_SKEIN_UNREACHABLE',
  'ERR_SKEIN_STOPPED',
  'ERR_SKEIN_UNKNOWN_METHOD',
] as const

export class MachineRouter {
  readonly #deps: RouterDeps
  /** By machine: the other manager that served last. */
  readonly #servers = new Map<string, string>()
  /** The status polls in progress, by machine. Concurrent calls share one, and therefore keep their order. */
  readonly #polls = new Map<string, Promise<readonly CopyCandidate[]>>()
  readonly #switches = new Map<string, Promise<void>>()
  /** The request ids of the commands that other managers serve now, each with its number of attempts. */
  readonly #delegated = new Map<string, number>()

  constructor(deps: RouterDeps) {
    this.#deps = deps
  }

  async propose(params: MethodParams<'machines.propose'>, head: CallHead): Promise<MethodResult<'machines.propose'>> {
    const { name, version = 0 } = params
    const left = countdown(this.#deps.clock, head)
    const switching = this.#switches.get(name)
    if (switching !== undefined) await this.#awaitSwitch(name, switching, left())
    const choose = (copies: readonly CopyCandidate[]) => chooseForCommand(this.#record(name), version, copies)
    const serve = (node: string, isLastResort: boolean) => this.#delegate(node, { ...params, isLastResort }, left())
    try {
      return await this.#route(name, choose, left, serve)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_MACHINE_FAILED') || error.detail.step !== 'decode') throw error
      const decoder = await this.#decoderOf(params)
      if (decoder === undefined) throw error
      return await this.#route(name, choose, left, serve, decoder)
    }
  }

  /** Never rejects. */
  async faults(name: string): Promise<readonly CopyFault[]> {
    const copies = await this.#poll(name)
    const view = this.#deps.store.view()
    return copies.flatMap(({ node, fault }) =>
      fault === undefined ? [] : [{ manager: view.node(node)?.name ?? node, message: fault }],
    )
  }

  async query(params: MethodParams<'machines.query'>, head: CallHead): Promise<MachineResponse> {
    const left = countdown(this.#deps.clock, head)
    return await this.#route(params.name, chooseForQuery, left, (node, isLastResort) =>
      this.#deps.call(node, 'query', { ...params, isLastResort }, left()),
    )
  }

  /** Submits operations on behalf of another manager's replica. */
  async write({ ops }: MachineCalls['write'][0], { requestId, deadlineMs, by = 'leader' }: CallHead): Promise<AcceptedOutcome> {
    const append = ops.find((op) => op.op === 'machine.append')
    // A manager that wakes from a pause must not add a command whose proposer has been refused since.
    if (append !== undefined && !this.#delegated.has(requestId))
      throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager no longer waits for the command', { leader: undefined })
    const fingerprints = append && fingerprintsOf('machines.propose', { name: append.name, command: append.data })
    return await this.#deps.store.submit(ops, { requestId, fingerprints, deadlineMs, by })
  }

  /** Has a checkpoint written by the version that applied the tail. `none`: no running manager has that version. */
  async refresh(name: string): Promise<'done' | 'none'> {
    const copies = await this.#poll(name)
    const record = this.#record(name)
    if (record === undefined) return 'done'
    const upgrade = chooseUpgrade(record, copies)
    if (upgrade?.type === 'switch') await this.#switch(name, upgrade)
    else if (record.tailCommands > 0 || record.checkpoint === undefined) {
      const writer = writerOf(record, copies)
      if (writer === undefined) return 'none'
      await this.#checkpoint(name, writer)
    }
    return 'done'
  }

  /**
   * Tries `first`, then the manager that served last, then whichever `choose` picks from the replicas' status. `serve` resolves
   * with null if a replica cannot serve. The final attempt is the "last resort": that replica waits, or throws the reason.
   */
  async #route<T>(
    name: string,
    choose: (copies: readonly CopyCandidate[]) => CopyChoice,
    left: () => CallHead,
    serve: (node: string, isLastResort: boolean) => Promise<T | null>,
    first = this.#deps.node,
  ): Promise<T> {
    const { node: self, others } = this.#deps
    const attempt = (node: string): Promise<T | null> =>
      serve(node, false).catch((error: unknown) => {
        if (node !== self && isOneOf(error, connectionErrorCodes)) return null
        throw error
      })
    const known = this.#servers.get(name)
    let response = await attempt(first)
    if (response === null && known !== undefined && others().includes(known)) response = await attempt(known)
    let lastResort = self
    for (let choices = 0; response === null && choices < choicesMax; choices++) {
      const choice = choose(await this.#poll(name))
      if (choice.type === 'last resort') {
        lastResort = choice.node ?? self
        break
      }
      if (choice.type === 'switch') await this.#awaitSwitch(name, this.#switch(name, choice), left())
      else {
        if (choice.node !== self) this.#servers.set(name, choice.node)
        response = await attempt(choice.node)
      }
    }
    return response ?? ((await serve(lastResort, true)) as T)
  }

  async #delegate(node: string, params: MachineCalls['propose'][0], head: CallHead): Promise<MachineCalls['propose'][1]> {
    const { node: self, call, store } = this.#deps
    if (node === self) return await call(node, 'propose', params, head)
    const { requestId } = head
    this.#delegated.set(requestId, (this.#delegated.get(requestId) ?? 0) + 1)
    const release = (): void => {
      const attempts = (this.#delegated.get(requestId) ?? 1) - 1
      if (attempts > 0) this.#delegated.set(requestId, attempts)
      else this.#delegated.delete(requestId)
    }
    try {
      return await call(node, 'propose', params, head).finally(release)
    } catch (error) {
      // The lost manager may have written the command. The next copy must find it before refusing anything.
      if (isOneOf(error, connectionErrorCodes)) await store.barrier()
      throw error
    }
  }

  /** The manager that takes a command which the serving copy cannot decode. Never rejects. */
  async #decoderOf(params: MachineCalls['decode'][0]): Promise<string | undefined> {
    const { node: self, others, call } = this.#deps
    const nodes = [self, ...others()]
    const results = await Promise.all(nodes.map((node) => call(node, 'decode', params, this.#head(reportMs)).catch(() => null)))
    const [able, unable] = [nodes.filter((_, at) => results[at] === 'decodes'), results.filter((each) => each === 'rejects')]
    // The command stops each copy that rejects it, so a single canary must not outvote the other copies.
    return able.length >= unable.length ? able[0] : undefined
  }

  /** If the writer's snapshot fails, the other working copies of its version try in turn. */
  async #checkpoint(name: string, writer: string): Promise<void> {
    const write = (node: string) => this.#deps.call(node, 'checkpoint', { name }, this.#head(checkpointMs))
    try {
      await write(writer)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_MACHINE_FAILED')) throw error
      for (const node of fallbackWritersOf(writer, await this.#poll(name)))
        if ((await write(node).catch(() => undefined)) !== undefined) return
      throw error
    }
  }

  /** Collects the status of each responsive manager's replica. Never rejects. */
  #poll(name: string): Promise<readonly CopyCandidate[]> {
    const { node: self, others, call } = this.#deps
    const reportOf = async (node: string): Promise<readonly CopyCandidate[]> => {
      const report = await call(node, 'report', { name }, this.#head(reportMs)).catch(() => null) // it cannot serve either
      return report === null ? [] : [{ ...report, node }]
    }
    return singleFlight(this.#polls, name, async () => (await Promise.all([self, ...others()].map(reportOf))).flat())
  }

  /** Commands wait meanwhile, so that the tail stays empty. If one slips in, the version stays and the caller chooses again. */
  #switch(name: string, { version, writer }: Extract<CopyChoice, { type: 'switch' }>): Promise<void> {
    const { store } = this.#deps
    return singleFlight(this.#switches, name, async () => {
      if (writer !== undefined) {
        await store.barrier()
        await this.#checkpoint(name, writer)
      }
      await store.submit([{ op: 'machine.version', name, version }], { by: 'leader' }).catch((error: unknown) => {
        if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION') || error.detail.what !== 'machine') throw error
      })
    })
  }

  async #awaitSwitch(name: string, switching: Promise<void>, { deadlineMs }: CallHead): Promise<void> {
    if (await settlesWithin(switching, this.#deps.clock, deadlineMs * 0.9)) return await switching
    const message = `machine ${plainName(name)}: it is changing its version, and the checkpoint for that is not stored yet; try again, or allow a longer deadlineMs`
    // An earlier attempt may have written the command, so this is no rejection.
    throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'machine', timeoutMs: deadlineMs })
  }

  #record(name: string) {
    return this.#deps.store.view().machines.get(name)
  }

  #head(deadlineMs: number): CallHead {
    return { requestId: makeId(this.#deps.random), deadlineMs }
  }
}

function singleFlight<T>(running: Map<string, Promise<T>>, name: string, start: () => Promise<T>): Promise<T> {
  const work = running.get(name) ?? start().finally(() => running.delete(name))
  running.set(name, work)
  return work
}
