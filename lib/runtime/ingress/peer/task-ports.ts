/** Chooses the ports on which the tasks of this node listen. */

import type { Clock } from '../../../base/clock.js'
import { type PortInUseReason, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { Random } from '../../../base/random.js'
import { claimsOfTask, hasOwnAddress, type PortClaim, type TaskPort, variableOf } from '../../../model/traffic/port.js'
import type { AssignedTask } from '../../../protocol/contract/peers/session.js'
import { bindTcp, bindUdp, describeBindError, isTaken } from '../bind.js'

/**
 * The range from which ports are assigned. It is below the range for published ports, and below the ephemeral range, where an
 * outgoing connection could take the port before the task listens.
 */
const assignableRange = { from: 20_000, count: 10_000 }
const attemptsMax = 200
/** Pauses before a fixed port counts as taken. A proxy may still be closing it for a service that has just given it up. */
const retriesMs = [50, 200, 500]

export class TaskPorts {
  readonly #nodeName: string
  readonly #random: Random
  readonly #clock: Clock
  /** The fixed ports of running tasks. */
  readonly #claims = new Map<string, readonly PortClaim[]>()
  /** The task to which each free port was given. A port is still unbound while its task starts. */
  readonly #assigned = new Map<number, string>()

  constructor(nodeName: string, random: Random, clock: Clock) {
    this.#nodeName = nodeName
    this.#random = random
    this.#clock = clock
  }

  /** One number for each port of the task. @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
  async choose({ id, spec }: AssignedTask): Promise<readonly number[]> {
    // First check that the fixed host ports which the task needs (its claims) are free.
    for (const claim of claimsOfTask(spec)) {
      let error = await probe(claim)
      for (const pauseMs of retriesMs) if (isTaken(error)) error = await pause(this.#clock, pauseMs).then(() => probe(claim))
      // Other errors prove nothing: an engine or the task may have privileges that the peer lacks.
      if (isTaken(error)) throw portInUse(describeBindError(claim, this.#nodeName, error), claim.port)
    }
    // A port without a `target` is passed to the task in an environment variable. Ports with the same variable share a number.
    const byVariable = new Map<string, number>()
    const numbers: number[] = []
    for (const port of spec.ports ?? []) {
      const number = port.target ?? byVariable.get(variableOf(port)) ?? directPort(spec, port) ?? (await this.free(id))
      if (port.target === undefined) byVariable.set(variableOf(port), number)
      numbers.push(number)
    }
    return numbers
  }

  claim({ id, spec }: AssignedTask): void {
    this.#claims.set(id, claimsOfTask(spec))
  }

  isClaimed(port: number): boolean {
    return [...this.#claims.values()].flat().some((claim) => claim.port === port)
  }

  release(task: string): void {
    this.#claims.delete(task)
    for (const [port, owner] of this.#assigned) if (owner === task) this.#assigned.delete(port)
  }

  /** A port that nobody listens on, reserved until `release`. @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
  async free(task: string): Promise<number> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const port = assignableRange.from + Math.floor(this.#random() * assignableRange.count)
      if (this.#assigned.has(port)) continue
      this.#assigned.set(port, task)
      if (((await probe({ port, protocol: 'tcp' })) ?? (await probe({ port, protocol: 'udp' }))) === undefined) return port
      this.#assigned.delete(port)
    }
    throw portInUse(
      `node ${this.#nodeName} has no free port from ${assignableRange.from} to ${assignableRange.from + assignableRange.count - 1}`,
      assignableRange.from,
      'no-free-port',
    )
  }
}

/** In host mode a process listens on the published port itself, unless the proxy has to restrict the port to an address. */
function directPort(spec: AssignedTask['spec'], { published, address }: TaskPort): number | undefined {
  return hasOwnAddress(spec) || address === undefined ? published : undefined
}

/** Opens the port and closes it again. Returns the error, if any. */
async function probe(claim: PortClaim): Promise<unknown> {
  try {
    const bound = await (claim.protocol === 'tcp' ? bindTcp(claim) : bindUdp(claim))
    bound.close()
    return undefined
  } catch (error) {
    return error
  }
}

export function portInUse(
  message: string,
  port: number,
  reason: PortInUseReason = 'address-taken',
): SkeinError<'ERR_SKEIN_PORT_IN_USE'> {
  return new SkeinError('ERR_SKEIN_PORT_IN_USE', message, { address: `:${port}`, reason })
}
