/**
 * Builds a real agent, the part of a node that runs its tasks, with a fake leader, a fake driver, a manual clock and in-memory
 * storage. The test must start the agent.
 */
import { seededRandom } from '../../../../lib/base/random.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { Agent, type AgentLink, type AgentOptions } from '../../../../lib/runtime/agent/index.js'
import type { RuntimeDriver } from '../../../../lib/runtime/drivers/driver.js'
import { FakeDriver, FakeManager, lastingStorage } from './fakes.js'

export interface Bench {
  readonly agent: Agent
  readonly manager: FakeManager
  readonly driver: FakeDriver
  readonly clock: ManualClock
  readonly storage: ReturnType<typeof lastingStorage>
  /** One controller for each attempt to connect to the leader, newest last. Aborting it closes that link. */
  readonly links: AbortController[]
  /** While this is set, every attempt to connect to the leader throws it. */
  connectError: Error | undefined
  /** Aborts the newest link, as when the leader died. */
  loseLeader(): void
  /** Simulates a restart: a new agent with the same storage and the same manager. */
  again(driver?: RuntimeDriver, more?: Partial<AgentOptions>): Agent
}

export function bench(
  t: { teardown(action: () => unknown): void },
  more: Partial<AgentOptions> & { drivers?: readonly RuntimeDriver[] } = {},
): Bench {
  const manager = new FakeManager()
  const driver = new FakeDriver()
  const clock = new ManualClock()
  const storage = lastingStorage()
  const links: AbortController[] = []
  const make = (drivers: readonly RuntimeDriver[], other: Partial<AgentOptions> = {}): Agent => {
    const agent: Agent = new Agent({
      node: 'nnnnnnnnnnnn',
      description: async () => ({
        hostname: 'host',
        os: 'linux',
        arch: 'x64',
        pid: 1,
        resources: { cpuNanos: 2e9, memoryBytes: 4e9 },
        drivers: drivers.map(({ name }) => name).sort(),
      }),
      address: () => '127.0.0.1:7000',
      storage: storage.open(),
      clock,
      random: seededRandom(1),
      connect: async (): Promise<AgentLink> => {
        const link = new AbortController()
        links.push(link)
        if (self.connectError !== undefined) throw self.connectError
        return { api: manager, closed: link.signal }
      },
      ...more,
      ...other,
      drivers,
    })
    t.teardown(async () => {
      driver.stopErrors = 0
      driver.stopGate = undefined
      storage.failure = undefined
      for (const unit of driver.running) unit.exit({ code: 0 })
      await agent.stop({ drain: 'leave-tasks' })
    })
    return agent
  }
  const self: Bench = {
    agent: make(more.drivers ?? [driver]),
    manager,
    driver,
    clock,
    storage,
    links,
    connectError: undefined,
    loseLeader: () => links.at(-1)?.abort(),
    again: (driver2 = driver, other) => make([driver2], other),
  }
  return self
}
