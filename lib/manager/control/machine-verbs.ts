/** The verbs of an app's state machines. The leader writes each command, and answers from its own copy. */
import { countdown, invalidOption } from '../../api/call-options.js'
import { type CallHead, unknownOutcome, type Verb } from '../../api/control.js'
import type { MachineInfo } from '../../api/machine-types.js'
import type { MachineAnswer } from '../../api/machine-verbs.js'
import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { settlesWithin } from '../../base/pause.js'
import { answerOf, type Copy, decodePlain, machineFailed, ownBytes, resultOf, wordsOf } from '../../machines/index.js'
import type { Machine } from '../../model/machine.js'
import { refuseFullTail } from '../../store/apply-machine.js'
import { type Accepted, refusalOf } from '../../store/index.js'
import { Checkpoints } from '../machines/checkpoints.js'
import type { ControlWorld } from './world.js'
import type { Handlers, Writer } from './writer.js'

type MachineWorld = Pick<ControlWorld, 'store' | 'clock' | 'logger' | 'machines' | 'term' | 'linearizable' | 'status'>

/** An app may name its machine just after `createPeer`, when its peer already leads. Calls wait this long for that. */
const namingMs = 2_000
/** The share of a deadline that the leader uses. The rest lets its explanation reach the caller in time. */
const deadlineShare = 0.9

export function machineVerbs(world: MachineWorld, { submit, once }: Writer): Handlers<Extract<Verb, `machines.${string}`>> {
  const { store, clock } = world
  const checkpoints = new Checkpoints(world)
  const share = (head: CallHead) => countdown(clock, { ...head, deadlineMs: head.deadlineMs * deadlineShare })
  return {
    'machines.propose': async ({ name, command }, head) => {
      const left = share(head)
      const { version: index, result: id } = await append(world, checkpoints, name, command, left)
      if (id === undefined || id !== store.view().machines.get(name)?.id)
        throw invalidOption(
          'requestId',
          `machine ${name}: this requestId belongs to a different call; use a new id`,
          head.requestId,
        )
      return { index, answer: await resultAt(world, checkpoints, name, index, left()) }
    },
    'machines.query': async ({ name, message }, head) => {
      const left = share(head)
      const copy = await copyOf(world, name, left())
      const { machine } = copy
      if (machine.query === undefined) {
        const words = `machine ${name}: it has no query method; add query(message) to the machine on every manager`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'machine' })
      }
      const decoded = decodePlain(message)
      try {
        return await copy.at(copy.lastIndex, () => answerOf(resultOf('query', () => machine.query?.(decoded))), left())
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) return { type: 'missing', words: onLeader(world, error).message }
        throw onLeader(world, error)
      }
    },
    'machines.list': async () => {
      const { machines, version } = store.view()
      return { items: [...machines.all()].map(present), version, stale: false }
    },
    'machines.remove': ({ name }, head) => once(head, () => submit([{ op: 'machine.remove', name }], head)),
  }
}

/** Writes the command, unless an earlier attempt of this request did. */
async function append(
  world: MachineWorld,
  checkpoints: Checkpoints,
  name: string,
  data: Uint8Array,
  left: () => CallHead,
): Promise<Accepted> {
  const { store } = world
  const { requestId, by = 'client', signal } = left()
  try {
    if (store.view().outcomeOf(requestId) === undefined) await prepare(world, checkpoints, name, data, left)
  } catch (error) {
    if (!isOneOf(error, ['ERR_SKEIN_PRECONDITION', 'ERR_SKEIN_MACHINE_FAILED', 'ERR_SKEIN_TOO_LARGE', 'ERR_SKEIN_BUSY']))
      throw error
    // A refusal means that nothing was written. An attempt under the previous leader may not have reached the tables yet.
    await world.linearizable(Math.max(left().deadlineMs, namingMs))
    if (store.view().outcomeOf(requestId) === undefined) throw error
  }
  const outcome = store.view().outcomeOf(requestId)
  if (outcome?.ok === false) throw refusalOf(outcome)
  const { deadlineMs } = left()
  return outcome ?? (await store.submit([{ op: 'machine.append', name, data }], { requestId, by, deadlineMs, signal }))
}

/** Opens a new machine, and refuses a command that this leader could not apply. */
async function prepare(
  world: MachineWorld,
  checkpoints: Checkpoints,
  name: string,
  data: Uint8Array,
  left: () => CallHead,
): Promise<void> {
  const { store, clock } = world
  const copy = await copyOf(world, name, left())
  await checkSound(world, copy, left())
  try {
    copy.machine.codec.decode(ownBytes(data))
  } catch (cause) {
    const words = `codec.decode threw on the leader: ${wordsOf(cause)}; nothing was written. Use the same codec everywhere`
    throw machineFailed(name, 'decode', words, { cause })
  }
  const record = () => store.view().machines.get(name)
  const opening = checkpoints.open(copy)
  if (opening !== undefined) {
    const term = world.term()
    if (await settlesWithin(opening, clock, left().deadlineMs)) await opening
    if (term.aborted) throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager no longer leads', { leader: undefined })
    // Without a checkpoint, each manager would apply the command to its own initial state.
    if (record()?.checkpoint === undefined) throw notOpen(name, checkpoints.failureOf(name))
    await checkSound(world, copy, left())
  }
  const writing = checkpoints.look(copy)
  const refusal = () => {
    const now = record()
    return now && refuseFullTail(now, data, checkpoints.failureOf(name))
  }
  // A full tail waits for the checkpoint that empties it.
  if (writing !== undefined && refusal() !== undefined) await settlesWithin(writing, clock, left().deadlineMs / 2)
  const error = refusal()
  if (error !== undefined) throw error
}

/** Waits while the leader's copy restores, and throws if the copy has stopped. */
async function checkSound(world: MachineWorld, copy: Copy, head: CallHead): Promise<void> {
  try {
    await copy.at(0, () => undefined, head)
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) throw onLeader(world, error)
    // Callers would take a timeout for an unknown outcome.
    throw onLeader(world, new SkeinError('ERR_SKEIN_PRECONDITION', error.message, { what: 'machine' }))
  }
}

/** @param why The error of the app's snapshot. Without one, the checkpoint is on its way. */
function notOpen(name: string, why: string | undefined): SkeinError {
  if (why !== undefined) return new SkeinError('ERR_SKEIN_MACHINE_FAILED', why, { machine: name, step: 'snapshot' })
  const words = `machine ${name}: its initial state is not stored yet, so the command was not written; try again, or allow a longer deadlineMs`
  return new SkeinError('ERR_SKEIN_BUSY', words, { limit: 'machine checkpoint' })
}

/** The answer to a command that is committed. */
async function resultAt(
  world: MachineWorld,
  checkpoints: Checkpoints,
  name: string,
  index: number,
  head: CallHead,
): Promise<MachineAnswer> {
  try {
    const copy = await copyOf(world, name, head)
    const answer = await copy.at(index, () => answerOf(copy.resultAt(index)), head)
    void checkpoints.look(copy)
    return answer
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    // The caller retries, and the next leader has the result.
    if (isSkeinError(error, 'ERR_SKEIN_STOPPED')) throw unknownOutcome('machines.propose', head.requestId, error)
    return { type: 'missing', words: `the command is in the log, but the leader has no result (${messageOf(error)})` }
  }
}

async function copyOf(world: MachineWorld, name: string, head: CallHead): Promise<Copy> {
  const { machines } = world
  const copy =
    machines.get(name) ?? (await machines.named(name, { ...head, deadlineMs: Math.min(namingMs, head.deadlineMs / 2) }))
  if (copy !== undefined) return copy
  const words = `machine ${name}: the leader, ${world.status().name}, does not have it; name it in createPeer({ machines }) of every manager, and demote managers that cannot run it`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'machine' })
}

/** Adds to an error of the leader's copy which peer it is about. */
function onLeader(world: MachineWorld, error: unknown): SkeinError {
  if (!(error instanceof SkeinError)) throw error
  const words = `on the leader, ${world.status().name}: ${error.message}`
  return new SkeinError(error.code, words, error.detail, { cause: error.cause })
}

function present({ name, lastIndex, checkpoint, tailCommands, tailBytes }: Machine): MachineInfo {
  return { name, index: lastIndex, checkpointBytes: checkpoint?.sizeBytes ?? 0, tailCommands, tailBytes }
}
