/**
 * Operations for the pairwise tests on a separate service (a chore) whose task exits with 0, and either restarts periodically or
 * runs once. A deploy may succeed only after its version has run, and an old version must not run again. `meanwhile` runs the
 * overlapping operation, and `schemas.reports` lists the completed runs.
 */
import { isSkeinError } from '../../../../lib/base/errors.js'
import type { RestartPolicy } from '../../../../lib/model/spec/service.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Operation } from './operation.js'

export const shortRuns = {
  'periodic-task': {
    methods: [],
    shape: 'stop-first',
    async play(sim, meanwhile) {
      const chore = choreIn(sim, { delayMs: 7 * 86_400_000 })
      await chore.deploy(1)
      await Promise.all([chore.deploy(2), meanwhile()])
      await chore.deploy(2)
      await chore.end()
    },
  },
  'rollback-finished': {
    methods: [],
    shape: 'stop-first',
    async play(sim, meanwhile) {
      const chore = choreIn(sim, { when: 'none' })
      for (const version of [1, 2]) await chore.deploy(version)
      await Promise.all([chore.rollBack(), meanwhile()])
      await chore.end()
    },
  },
} satisfies Record<string, Operation>

function choreIn(sim: PairSimulation, restart: RestartPolicy) {
  const { operator, cluster, schemas, checker } = sim
  const name = `chore${sim.serial()}`
  const runs = () => schemas.reports.filter((each) => each.startsWith(`${name} `))
  return {
    async deploy(version: number): Promise<void> {
      sim.record(`$ deploy ${name}, version ${version}`)
      const spec = { name, restart, task: { image: `registry.test/side:v${version}-report` } }
      await operator.insist(() => cluster.services.ensure(spec, { wait: true }), name)
      if (!runs().includes(`${name} v${version}-report`))
        checker.finds({ promise: 'evidence', text: `the deploy of ${name} succeeded before version ${version} had run` })
    },
    async rollBack(): Promise<void> {
      sim.record(`$ rollback ${name}`)
      await operator.insist(() => cluster.services.rollback(name, { to: 1, wait: true }), name)
    },
    async end(): Promise<void> {
      if (runs().at(-1) !== `${name} v2-report`)
        checker.finds({ promise: 'releases', text: `an old version ran again: ${runs().join(', ')}` })
      await operator.insist(() =>
        cluster.services.remove(name).catch((error: unknown) => {
          if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
        }),
      )
    },
  }
}
