/** Everything that exists in one simulated year, and the story of what happened. */
import { type HostName, hostNames } from '../steps.js'
import type { Container } from './engine.js'
import { Host } from './host.js'
import { Judge } from './judge.js'
import { Network } from './network.js'
import type { Far } from './peer-links.js'
import type { Server } from './programs.js'
import { Time } from './time.js'

export class World {
  readonly time: Time
  readonly network: Network<Far>
  readonly hosts: readonly Host[]
  readonly judge: Judge
  readonly story: string[] = []
  /** Every container that has become healthy, in that order. */
  readonly healed: Container[] = []
  registryOutages = 0
  /** The visitors of the service that scales by itself. */
  kiosk = { perSecond: 0, visitedAtMs: 0 }
  #serial = 0

  constructor(seed: number) {
    this.time = new Time(seed)
    this.network = new Network(this.time)
    this.hosts = hostNames.map((name) => new Host(this, name))
    this.judge = new Judge(this)
  }

  tell(words: string): void {
    this.story.push(`${(this.time.nowMs / 1_000).toFixed(3).padStart(8)}  ${words}`)
  }

  serial(): number {
    return ++this.#serial
  }

  host(name: HostName): Host {
    return this.hosts[hostNames.indexOf(name)] as Host
  }

  get leader(): Host | undefined {
    const leaders = this.hosts.filter(({ peer }) => peer?.isLeading)
    return leaders.find(({ name }) => !this.network.isCut(name)) ?? leaders[0]
  }

  /** Returns the repair. */
  cutCable(host: HostName): () => void {
    const repair = this.network.cut(host)
    this.judge.look()
    return () => {
      repair()
      this.judge.look()
    }
  }

  containers(): readonly Container[] {
    return this.hosts.flatMap(({ engine }) => [...engine.containers])
  }

  /** Whether a client on `host` gets an answer from a healthy container. */
  reaches(host: string, role: Server): boolean {
    return this.hosts.some(
      ({ name, engine }) =>
        this.network.reaches(host, name) &&
        [...engine.containers].some(({ program, state }) => program.role === role && state === 'healthy'),
    )
  }

  reachesRegistry(host: string): boolean {
    return this.registryOutages === 0 && !this.network.isCut(host)
  }
}
