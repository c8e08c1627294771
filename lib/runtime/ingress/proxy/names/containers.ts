/**
 * The proxy's index of this node's containers, by task and by IP address. It identifies the container from which a DNS query or a
 * connection comes.
 */
import type { NamedContainer, NetworkBridge } from '../../../drivers/container-names.js'

export interface LocalContainer extends NamedContainer {
  /** Task id. */
  readonly id: string
}

/** How long a packet waits for the engine to report its container's address. The engine gives up on a query after 4 s. */
const identifyMs = 3_500

export class LocalContainers {
  readonly #byTask = new Map<string, LocalContainer>()
  readonly #byAddress = new Map<string, LocalContainer>()
  readonly #starting = new Set<string>()
  readonly #waiters = new Set<() => void>()

  get all(): ReadonlyMap<string, LocalContainer> {
    return this.#byTask
  }

  set(id: string, input: NamedContainer | undefined): void {
    for (const address of addressesOf(this.#byTask.get(id))) if (this.at(address)?.id === id) this.#byAddress.delete(address)
    this.#byTask.delete(id)
    this.#starting.delete(id)
    if (input !== undefined) {
      const container = { ...input, id }
      this.#byTask.set(id, container)
      for (const address of addressesOf(container)) this.#byAddress.set(address, container)
      if (container.isStarting) this.#starting.add(id)
    }
    for (const check of this.#waiters) check()
  }

  at(address: string): LocalContainer | undefined {
    return this.#byAddress.get(address)
  }

  /** A container runs before the engine reports its address. Returns a promise if the address may be such a container's. */
  waitFor(address: string): Promise<void> | undefined {
    const isSettled = (): boolean => this.#starting.size === 0 || this.#byAddress.has(address)
    if (isSettled()) return undefined
    const { promise, resolve } = Promise.withResolvers<void>()
    const timer = setTimeout(resolve, identifyMs).unref()
    const check = (): void => (isSettled() ? resolve() : undefined)
    this.#waiters.add(check)
    return promise.then(() => {
      clearTimeout(timer)
      this.#waiters.delete(check)
    })
  }
}

/**
 * Whether the container is attached to the bridge. The firewall normally keeps it from the listeners of other bridges, but not
 * just after the host's rules were reloaded.
 */
export function isOn({ bridges }: LocalContainer, { device }: NetworkBridge): boolean {
  return bridges.some((bridge) => bridge.device === device)
}

function addressesOf(container: LocalContainer | undefined): readonly string[] {
  return Object.values(container?.running?.addresses ?? {})
}
