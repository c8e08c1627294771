/**
 * Serves the state machine calls that the leader routes to this manager's replicas ("copies"): checks each command, appends it to
 * the log, and returns the replica's result. The tail is the commands stored since the last checkpoint.
 *
 * A replica that cannot serve returns null, so that the leader tries another. As the "last resort", it waits or throws the reason
 * instead.
 */

import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { settlesWithin } from '../../../base/pause.js'
import { plainName, tenantOf } from '../../../model/apps/machine.js'
import type { MachineResponse } from '../../../protocol/contract/apps/machines.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import { countdown, invalidOption } from '../../../protocol/contract/call-options.js'
import { unknownOutcome } from '../../../protocol/contract/control.js'
import { fingerprintsOf } from '../../../protocol/contract/fingerprint.js'
import { checkCapacityForCommand, fullTailRejection } from '../../../protocol/store/resources/machine/ops.js'
import { type AcceptedOutcome, rejectionOf } from '../../../protocol/store/store.js'
import {
  briefRestoreMs,
  type CopyReport,
  decodePlain,
  type MachineCopy,
  machineFailed,
  machineResponseOf,
  type OwnMachines,
  resultOf,
  thrownMessage,
} from '../index.js'
import { type CheckpointDeps, Checkpoints } from './checkpoints.js'
import { DigestWriter } from './digest-writer.js'
import type { MachineCalls } from './requests.js'

export interface MachineDeps extends CheckpointDeps {
  readonly machines: Pick<OwnMachines, 'get' | 'named'>
  /** This manager's name. */
  name(): string
  leading(): boolean
  linearizable(deadlineMs: number): Promise<void>
}

type Proposal = MachineCalls['propose'][0]

/** An app may register its machine just after `createPeer`, when its peer is already the leader. Calls wait this long for that. */
const registrationWaitMs = 2_000
/** The share of a deadline that the copy uses. The rest lets its explanation reach the caller in time. */
const deadlineShare = 0.9

/** At its quota, a machine writes a checkpoint only once the tail exceeds this fraction of the last checkpoint's size. */
const worthwhileTailPart = 1 / 8

/** Ends an attempt on a copy that is restoring or has stopped. Callers never see this error. */
const notReady = new SkeinError('ERR_SKEIN_PRECONDITION', 'the copy is not ready', {
  what: 'machine',
  reason: 'machine-not-ready',
})

export class CopyServer {
  readonly #deps: MachineDeps
  readonly #checkpoints: Checkpoints
  readonly #digests: DigestWriter
  /** The proposals in progress for versioned machines: those whose code declares a `codec.version`. Version 0 means none. */
  readonly #proposals = new Set<Promise<unknown>>()
  #isClosing = false

  constructor(deps: MachineDeps) {
    this.#deps = deps
    this.#checkpoints = new Checkpoints(deps)
    this.#digests = new DigestWriter(deps)
  }

  report(name: string): CopyReport | null {
    const copy = this.#deps.machines.get(name)
    if (copy === undefined) return null
    const fault = copy.fault ?? this.#checkpoints.failureOf(name)
    return {
      state: copy.state,
      version: copy.version,
      isClosing: this.#isCopyClosing(copy),
      ...(fault !== undefined && { fault }),
    }
  }

  decode(proposal: MachineCalls['decode'][0]): MachineCalls['decode'][1] {
    if (!this.#canServe(proposal)) return null
    try {
      this.#deps.machines.get(proposal.name)?.decode({ data: proposal.command, version: proposal.version })
      return 'decodes'
    } catch {
      return 'rejects' // the proposer gets the exception of the first copy that tried
    }
  }

  /**
   * Resolves with null if this replica cannot serve, or became unable to before it had the result. The next replica then finds
   * the command by its request id.
   */
  async propose(proposal: Proposal, head: CallHead): Promise<MachineCalls['propose'][1]> {
    const { name, isLastResort } = proposal
    const copy = this.#deps.machines.get(name)
    if (!isLastResort && !this.#canServe(proposal)) return null
    if (copy !== undefined && this.#isCopyClosing(copy))
      throw new SkeinError('ERR_SKEIN_NOT_LEADER', `machine ${plainName(name)}: its replica is stopping; ask again`, {
        leader: undefined,
      })
    const work = this.#propose(proposal, this.#startCountdown(head))
    if ((copy?.version ?? 0) > 0) this.#proposals.add(work)
    try {
      const result = await work
      return result.answer.type === 'missing' && !isLastResort && !this.#canServe(proposal) ? null : result
    } catch (error) {
      const isAboutCopy = isOneOf(error, ['ERR_SKEIN_MACHINE_FAILED', 'ERR_SKEIN_PRECONDITION']) && !this.#canServe(proposal)
      if (!isLastResort && (isAboutCopy || error === notReady)) return null
      throw error
    } finally {
      this.#proposals.delete(work)
    }
  }

  async query({ name, message, isLastResort }: MachineCalls['query'][0], head: CallHead): Promise<MachineResponse | null> {
    const deps = this.#deps
    const isUnfit = (): boolean => !isLastResort && deps.machines.get(name)?.state !== 'working'
    if (isUnfit()) return null
    const left = this.#startCountdown(head)
    const copy = await copyOf(deps, name, left())
    const { machine } = copy
    if (machine.query === undefined) {
      const message = `machine ${plainName(name)}: it has no query method; add query(message) to the machine on every manager`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'machine', reason: 'unsupported' })
    }
    const decoded = decodePlain(message)
    try {
      return await copy.at(copy.lastIndex, () => machineResponseOf(resultOf('query', () => machine.query?.(decoded))), left())
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) return { type: 'missing', words: onManager(deps, error).message }
      if (isUnfit()) return null
      throw onManager(deps, error)
    }
  }

  async checkpoint(name: string): Promise<null> {
    const copy = this.#deps.machines.get(name)
    if (copy !== undefined) await this.#checkpoints.flush(copy)
    return null
  }

  /** From now on versioned copies take no command. Resolves when the last results have their digests. Never rejects. */
  async close(): Promise<void> {
    this.#isClosing = true
    await Promise.allSettled(this.#proposals)
    await this.#digests.flush()
  }

  stop(): void {
    this.#digests.stop()
  }

  async #propose(proposal: Proposal, left: () => CallHead): Promise<NonNullable<MachineCalls['propose'][1]>> {
    const deps = this.#deps
    const { name } = proposal
    const { version: index, result: id } = await append(deps, this.#checkpoints, proposal, left)
    if (id === undefined || id !== deps.store.view().machines.get(name)?.id) {
      const message = `machine ${plainName(name)}: this requestId belongs to a different call; use a new id`
      throw invalidOption('requestId', message, left().requestId)
    }
    const answer = await resultAt(deps, this.#checkpoints, name, index, left())
    const copy = deps.machines.get(name)
    // Schedule a digest: a checksum of the results, by which the other replicas detect divergence.
    if (copy !== undefined) this.#digests.served(copy)
    return { index, answer }
  }

  /**
   * The replica must work, run the code version that currently applies the machine's commands, and be at least as new as the
   * command's codec.
   */
  #canServe({ name, version = 0 }: Pick<Proposal, 'name' | 'version'>): boolean {
    const copy = this.#deps.machines.get(name)
    return copy?.state === 'working' && copy.isCurrent && copy.version >= version && !this.#isCopyClosing(copy)
  }

  #isCopyClosing({ version }: MachineCopy): boolean {
    return this.#isClosing && version > 0
  }

  /** Returns `left`, which gives the call's metadata with the time that remains as its deadline. */
  #startCountdown(head: CallHead): () => CallHead {
    return countdown(this.#deps.clock, { ...head, deadlineMs: head.deadlineMs * deadlineShare })
  }
}

/** Writes the command, unless an earlier attempt of this request did. */
async function append(
  deps: MachineDeps,
  checkpoints: Checkpoints,
  proposal: Proposal,
  left: () => CallHead,
): Promise<AcceptedOutcome> {
  const { store } = deps
  const { requestId, by = 'client', signal } = left()
  try {
    if (store.view().outcomeOf(requestId) === undefined) await prepare(deps, checkpoints, proposal, left)
  } catch (error) {
    if (
      !isOneOf(error, [
        'ERR_SKEIN_PRECONDITION',
        'ERR_SKEIN_MACHINE_FAILED',
        'ERR_SKEIN_TOO_LARGE',
        'ERR_SKEIN_OVER_QUOTA',
        'ERR_SKEIN_BUSY',
      ])
    )
      throw error
    // A rejection means that nothing was written. An attempt under the previous leader may not have reached the tables yet.
    await deps.linearizable(Math.max(left().deadlineMs, registrationWaitMs))
    if (store.view().outcomeOf(requestId) === undefined) throw error
  }
  const fingerprints = fingerprintsOf('machines.propose', proposal)
  const outcome = store.view().outcomeOf(requestId, fingerprints)
  if (outcome?.ok === false) throw rejectionOf(outcome)
  const { deadlineMs } = left()
  const { name, command: data, version } = proposal
  const op = { op: 'machine.append', name, data, ...(version !== undefined && { version }) } as const
  return outcome ?? (await deps.submit([op], { requestId, fingerprints, by, deadlineMs, signal }))
}

/** Opens a new machine, and refuses a command that this copy could not apply. */
async function prepare(deps: MachineDeps, checkpoints: Checkpoints, proposal: Proposal, left: () => CallHead): Promise<void> {
  const { store, clock } = deps
  const { name, command: data, version } = proposal
  const copy = await copyOf(deps, name, left())
  await checkReady(deps, copy, proposal, left())
  if ((version ?? 0) > copy.version) throw tooNew(name, version ?? 0)
  if (!copy.isCurrent) await awaitVersion(deps, copy, left())
  try {
    copy.decode({ data, version })
  } catch (cause) {
    const message = `codec.decode threw on ${titleOf(deps)}: ${thrownMessage(cause)}; nothing was written. Use the same codec everywhere`
    throw machineFailed(name, 'decode', message, { cause })
  }
  const record = () => store.view().machines.get(name)
  const opening = checkpoints.open(copy)
  if (opening !== undefined) {
    const term = deps.term()
    if (await settlesWithin(opening, clock, left().deadlineMs)) await opening
    if (term.aborted) throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is no longer the leader', { leader: undefined })
    // Without a checkpoint, each manager would apply the command to its own initial state.
    if (record()?.checkpoint === undefined) throw notOpen(name, checkpoints.failureOf(name))
    await checkReady(deps, copy, proposal, left())
  }
  const writing = checkpoints.check(copy)
  const rejection = () => {
    const now = record()
    return now && fullTailRejection(now, data, checkpoints.failureOf(name))
  }
  // A full tail waits for the checkpoint that empties it.
  if (writing !== undefined && rejection() !== undefined) await settlesWithin(writing, clock, left().deadlineMs / 2)
  const error = rejection()
  if (error !== undefined) throw error
  if (tenantOf(name) !== undefined) await checkQuota(deps, checkpoints, copy, data, left)
}

/** A checkpoint may free space, because it replaces the tail. It must free enough, or a full machine would write one for each command. */
async function checkQuota(
  { store, clock }: MachineDeps,
  checkpoints: Checkpoints,
  copy: MachineCopy,
  data: Uint8Array,
  left: () => CallHead,
): Promise<void> {
  try {
    checkCapacityForCommand(store.view(), copy.name, data)
  } catch (error) {
    const { checkpoint, tailBytes = 0 } = store.view().machines.get(copy.name) ?? {}
    if (tailBytes <= (checkpoint?.sizeBytes ?? 0) * worthwhileTailPart) throw error
    await settlesWithin(checkpoints.flush(copy), clock, left().deadlineMs / 2)
    checkCapacityForCommand(store.view(), copy.name, data)
  }
}

/** Only the last resort waits long for a `restore`, because another copy may be ready. */
async function checkReady(deps: MachineDeps, copy: MachineCopy, { isLastResort }: Proposal, head: CallHead): Promise<void> {
  if (isLastResort || head.deadlineMs <= 2 * briefRestoreMs) return await requireUsableCopy(deps, copy, head)
  await copy
    .at(0, () => undefined, { ...head, deadlineMs: 2 * briefRestoreMs })
    .catch((error: unknown) => {
      throw isSkeinError(error, 'ERR_SKEIN_ABORTED') ? error : notReady
    })
}

function tooNew(name: string, version: number): SkeinError {
  const message = `machine ${plainName(name)}: the command has version ${version}, and no manager has a working copy of that version; deploy the managers first`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'machine', reason: 'machine-unavailable' })
}

/**
 * For a replica whose version is not the current one. Always throws: either the reason why it cannot catch up, or a retryable
 * error, so that the leader switches the version on the caller's next attempt.
 */
async function awaitVersion(deps: MachineDeps, copy: MachineCopy, head: CallHead): Promise<never> {
  await requireUsableCopy(deps, copy, head, copy.lastIndex)
  throw new SkeinError('ERR_SKEIN_NOT_LEADER', `machine ${plainName(copy.name)}: it is changing its version; ask again`, {
    leader: undefined,
  })
}

/** Waits while the copy restores, and throws if the copy has stopped. */
async function requireUsableCopy(deps: MachineDeps, copy: MachineCopy, head: CallHead, index = 0): Promise<void> {
  try {
    await copy.at(index, () => undefined, head)
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) throw onManager(deps, error)
    // Not reported as a timeout, which callers would treat as an unknown outcome.
    throw onManager(
      deps,
      new SkeinError('ERR_SKEIN_PRECONDITION', error.message, { what: 'machine', reason: 'machine-unavailable' }),
    )
  }
}

/** @param reason The error of the app's snapshot. Without one, the checkpoint is on its way. */
function notOpen(name: string, reason: string | undefined): SkeinError {
  if (reason !== undefined)
    return new SkeinError('ERR_SKEIN_MACHINE_FAILED', reason, { machine: plainName(name), step: 'snapshot' })
  const message = `machine ${plainName(name)}: its initial state is not stored yet, so the command was not written; try again, or allow a longer deadlineMs`
  return new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'machine checkpoint' })
}

/** The response to a command that is committed. */
async function resultAt(
  deps: MachineDeps,
  checkpoints: Checkpoints,
  name: string,
  index: number,
  head: CallHead,
): Promise<MachineResponse> {
  try {
    const copy = await copyOf(deps, name, head)
    const response = await copy.at(index, () => machineResponseOf(copy.resultAt(index)), head)
    void checkpoints.check(copy)
    return response
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    // The caller retries, and the next leader has the result.
    if (isSkeinError(error, 'ERR_SKEIN_STOPPED')) throw unknownOutcome('machines.propose', head.requestId, error)
    return { type: 'missing', words: `the command is in the log, but ${titleOf(deps)} has no result (${messageOf(error)})` }
  }
}

async function copyOf(deps: MachineDeps, name: string, head: CallHead): Promise<MachineCopy> {
  const { machines } = deps
  const copy =
    machines.get(name) ?? (await machines.named(name, { ...head, deadlineMs: Math.min(registrationWaitMs, head.deadlineMs / 2) }))
  if (copy !== undefined) return copy
  const hint =
    tenantOf(name) === undefined
      ? 'name it in createPeer({ machines }) of every manager'
      : "the cluster's admin can give it to this namespace, with a function in createPeer({ machines }) of every manager"
  const message = `machine ${plainName(name)}: the leader, ${deps.name()}, does not have it; ${hint}. No other manager that answers has it either`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'machine', reason: 'machine-unavailable' })
}

/** Prefixes a replica's error with this manager's role and name. */
function onManager(deps: MachineDeps, error: unknown): SkeinError {
  if (!(error instanceof SkeinError)) throw error
  const message = `on ${titleOf(deps)}, ${deps.name()}: ${error.message}`
  return new SkeinError(error.code, message, error.detail, { cause: error.cause })
}

function titleOf(deps: MachineDeps): string {
  return deps.leading() ? 'the leader' : 'the serving manager'
}
