/**
 * Operations for the pairwise tests that change a service's routes, published ports and volume snapshot schedule. A guard is an
 * access rule on a route, here an IP allow list. `operator.set` updates the spec and records the value for the checkers, and
 * `meanwhile` runs the overlapping operation.
 */
import { lateMs } from '../checkers/due.js'
import { proxyAt } from '../simulation/proxy.js'
import { route, sideSpec } from '../simulation/shapes.js'
import type { Operation } from './operation.js'

export const settings = {
  guard: {
    methods: ['services.replace'],
    async play(sim, meanwhile) {
      await sim.operator.set('guard the route', { routes: [{ ...route, allow: [`10.${sim.operator.commands}.0.0/16`] }] })
      await meanwhile()
    },
  },
  'drop-guard': {
    methods: ['services.replace'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const [name, { operator, cluster, hosts }] = [`office${sim.serial()}`, sim]
      const site = { ...route, host: `${name}.test` }
      const guarded = { ...sideSpec(name, 'v0-good'), routes: [site, { ...site, path: '/admin', allow: ['10.0.0.0/8'] }] }
      await operator.run({ label: `create ${name}`, write: () => cluster.services.create(guarded, { wait: true }) })
      // The new version never listens, so the old version, which needs the access rule, serves throughout.
      await operator.run({
        label: `deploy ${name} without /admin`,
        write: () => cluster.services.update(name, () => ({ ...sideSpec(name, 'v1-deaf'), routes: [site] })),
      })
      // A proxy with only one route for the service has dropped the rule for /admin.
      const isOpen = () => hosts.some((host) => proxyAt(host)?.named(name)?.routes?.length === 1)
      const [wasOpen] = await Promise.all([sim.within(3_000, isOpen), meanwhile()])
      if (wasOpen) sim.checker.finds({ promise: 'settings', text: 'the old version serves /admin without its guard' })
      await operator.run({ label: `remove ${name}`, write: () => cluster.services.remove(name) })
    },
  },
  publish: {
    methods: ['services.replace'],
    async play(sim, meanwhile) {
      await sim.operator.set('publish another port', { ports: [`${8_001 + sim.operator.commands}:80`] })
      await meanwhile()
    },
  },
  schedule: {
    methods: ['services.replace'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      await sim.operator.set('schedule more copies', { backup: { cron: '*/5 * * * * *' } })
      await meanwhile()
      // Long enough for the service to scale to zero, and for the next snapshot to be overdue.
      await sim.sleep(lateMs + 10_000)
    },
  },
} satisfies Record<string, Operation>
