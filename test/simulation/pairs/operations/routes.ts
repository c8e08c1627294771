/**
 * Operations for the pairwise tests that change HTTP routes on a simulated cluster, each on its own site: a host name with its
 * services. After every commit, the routes checker verifies that the site's URLs move only to a service that works, and keep
 * their access rules and certificate. `meanwhile` runs the overlapping operation, and a `deaf` version never listens on its port.
 */
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { acmeSecretName, type Route } from '../../../../lib/model/traffic/http-route.js'
import { selfSigned } from '../../../support/self-signed.js'
import { sideSpec } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Operation } from './operation.js'

const allow = ['10.0.0.0/8']
const settleMs = 60_000

export const routes = {
  /**
   * A new service claims two paths. They must stay with `web`, whose route `{}` covers the whole host, until the new service
   * works.
   */
  'split-path': {
    methods: ['services.create'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const site = new Site(sim)
      await site.create('web', 'v0-good', [{}])
      await site.change(async () => {
        await site.create('api', 'v1-deaf', [{ path: '/api' }, { path: '/admin', allow }])
        await meanwhile()
        await site.update('api', 'v2-good', [{ path: '/api' }, { path: '/admin', allow }])
      })
    },
  },
  /** A new version sets `stripPath`. Old tasks must still receive the full path. */
  'strip-path': {
    methods: ['services.replace'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const [site, api] = [new Site(sim), { path: '/api', assets: '/api/assets' }]
      await site.create('web', 'v0-good', [{}, api, { path: '/admin', allow }])
      await site.change(async () => {
        await site.update('web', 'v1-good', [{}, { ...api, stripPath: true }])
        await meanwhile()
      })
    },
  },
  /** A route switches to ACME. It must keep its old certificate until the new one exists. */
  'delay-certificate': {
    methods: ['services.replace'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const site = new Site(sim)
      await site.certify(site.name)
      await site.create('web', 'v0-good', [{ tls: { secret: site.name } }])
      await site.change(async () => {
        await site.update('web', 'v0-good', [{ tls: 'acme' }])
        await meanwhile()
        // The simulation has no ACME server, so store the certificate directly. The leader finds it at the service's next change.
        await site.certify(acmeSecretName(site.host))
        await site.update('web', 'v1-good', [{ tls: 'acme' }])
      })
    },
  },
} satisfies Record<string, Operation>

class Site {
  readonly name: string
  readonly host: string
  readonly #sim: PairSimulation
  readonly #services: string[] = []

  constructor(sim: PairSimulation) {
    this.#sim = sim
    this.name = `site${sim.serial()}`
    this.host = `${this.name}.test`
  }

  async create(part: string, version: string, routes: readonly Route[]): Promise<void> {
    const spec = this.#specOf(part, version, routes)
    this.#services.push(spec.name)
    await this.#run(`create ${spec.name}`, (call) =>
      this.#sim.cluster.services.create(spec, { ...call, wait: version.endsWith('good') }),
    )
  }

  async update(part: string, version: string, routes: readonly Route[]): Promise<void> {
    const spec = this.#specOf(part, version, routes)
    await this.#run(`update ${spec.name}`, () => this.#sim.cluster.services.update(spec.name, () => spec))
  }

  async certify(name: string): Promise<void> {
    const { cluster, time } = this.#sim
    const data = selfSigned(`DNS:${this.host}`, undefined, time.clock.wallMs() - 3_600_000)
    await this.#run(`create secret ${name}`, (call) => cluster.secrets.create({ name, data }, call))
  }

  /** Checks the site until `work` has taken effect, and then removes it. */
  async change(work: () => Promise<void>): Promise<void> {
    const sim = this.#sim
    const isSettled = (name: string): boolean => {
      const service = sim.hosts
        .find(({ peer }) => peer?.isLeading)
        ?.peer?.manager.store.view()
        .serviceByName(name)
      // `served` is set while the routes that the proxies serve still differ from those in the spec.
      return service !== undefined && service.served === undefined && service.rollout?.phase !== 'updating'
    }
    await sim.checker.routes.during(this.host, async () => {
      await work()
      if (!(await sim.within(settleMs, () => this.#services.every(isSettled))))
        sim.checker.finds({ promise: 'routes', text: `the switch of ${this.host} does not finish` })
    })
    for (const name of this.#services) await this.#run(`remove ${name}`, (call) => sim.cluster.services.remove(name, call))
  }

  #specOf(part: string, version: string, routes: readonly Route[]): ServiceSpec {
    return { ...sideSpec(`${this.name}-${part}`, version), routes: routes.map((route) => ({ host: this.host, ...route })) }
  }

  async #run(label: string, write: (call: { readonly requestId: string }) => Promise<unknown>): Promise<void> {
    const { operator } = this.#sim
    await operator.run({ label, write: () => operator.insist(() => write({ requestId: label }), this.name) })
  }
}
