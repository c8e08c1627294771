/**
 * Tests the order of the steps in a release (one deploy of a stack). A route should move to another service only once that
 * service works, a volume's next user starts only after the previous one has stopped, and pruning waits until all services work.
 *
 * Two services may declare one route: the old one keeps it until a `serve` step.
 * `write` creates or updates a service, `prove` waits until all services work, and `wait` waits for the previous step to take
 * effect.
 */
import { ok } from 'node:assert'
import t from 'tap'
import { rejectEarlyWriters } from '../../../../lib/features/stacks/deploy/second-writers.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { admitSharedVolumes } from '../../../../lib/model/stacks/release-conflicts.js'
import { ReleasePlanner } from '../../../../lib/model/stacks/release-planner.js'
import type { IntendedService, ReleaseStep } from '../../../../lib/model/stacks/release-run.js'
import { restoringSteps } from '../../../../lib/model/stacks/restoring-steps.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'

type ServicesByName = Record<string, Partial<ServiceSpec>>

const routesAt = (...paths: string[]) => ({ routes: paths.map((path) => ({ host: 'shop.test', path })) })
const mounting = (labels = {}) =>
  ({ task: { image: 'db', mounts: [{ type: 'volume', source: 'data', target: '/data', labels }] } }) as const
const data = mounting()
const outline = (steps: readonly ReleaseStep[]): string =>
  steps.flatMap((step) => ('name' in step ? `${step.type} ${step.name}` : /note|end/.test(step.type) ? [] : step.type)).join(', ')

function plannerOf(before: ServicesByName, after: ServicesByName): ReleasePlanner {
  const services = Object.keys({ ...after, ...before }).map((name): IntendedService => {
    const [was, spec] = [before[name], after[name]].map((each) => each && { name, task: { image: 'app' }, ...each })
    const ports = (was && resolveServiceSpec(was).resolved.ports) ?? []
    const found = was && { id: name, version: 1, specVersion: 1, spec: was, ports, replicas: 1, isRolling: false }
    return { name, action: spec ? 'write' : 'prune', ...(spec && { spec }), ...(found && { found }) }
  })
  return new ReleasePlanner({ services, inherited: [], isDetached: false, isRollback: false })
}

/**
 * Columns: the services before and after the deploy, and the steps. The rows:
 * 1. Nothing moves.
 * 2. b replaces a, and takes its route.
 * 3. b takes /api, which a's wider route has served.
 * 4. b takes the route but depends on a, so a must be updated first.
 * 5. b replaces a, and takes its volume.
 * 6. The same, but a is global and cannot be scaled to zero, so it is removed first.
 * 7. a stays, and passes its volume to b.
 * 8. Both are pruned, the dependent service first.
 */
const table: readonly (readonly [ServicesByName, ServicesByName, string])[] = [
  [{ a: routesAt('/') }, { a: routesAt('/') }, 'write a'],
  [{ a: routesAt('/') }, { b: routesAt('/') }, 'write b, prove, serve b, remove a'],
  [{ a: routesAt('/') }, { a: routesAt('/'), b: routesAt('/api') }, 'write b, prove, serve b, write a'],
  [{ a: routesAt('/') }, { a: {}, b: { ...routesAt('/'), dependsOn: ['a'] } }, 'write a, write b'],
  [{ a: data }, { b: data }, 'stop a, wait, write b, prove, remove a'],
  [{ a: { ...data, mode: 'global' } }, { b: data }, 'remove a, wait, write b, prove'],
  [{ a: data }, { b: data, a: {} }, 'write a, wait, write b'],
  [{ a: {}, b: { dependsOn: ['a'] } }, {}, 'prove, remove b, wait, remove a'],
]

t.test('each deploy gets the expected steps', async (t) => {
  for (const [before, after, steps] of table) t.equal(outline(plannerOf(before, after).steps()), steps)
})

t.test(
  'wherever a release fails, nothing is pruned, and a stopped service starts only after its successor has gone',
  async () => {
    for (const [before, after] of table) {
      const planner = plannerOf(before, after)
      const steps = planner.steps()
      for (const failed of steps.keys()) {
        const results = steps.slice(0, failed).map(() => ({ service: { id: '', specVersion: 1 } }))
        const failure = { at: failed, error: { code: '', message: '', detail: {} }, verdicts: [] }
        const [done, restoring] = [
          outline(steps.slice(0, failed + 1)),
          outline(restoringSteps(planner, { steps, results }, failure)),
        ]
        // Recovery is needed only if a was stopped to free its volume, and b has not been proven to work.
        const isTakeoverUnfinished = /^(stop|remove) a/.test(done) && !outline(steps.slice(0, failed)).includes('prove')
        const expected = isTakeoverUnfinished ? `${done.includes('write b') ? 'remove b, wait, ' : ''}restart a` : ''
        ok(restoring === expected, `${done}: ${restoring}`)
      }
    }
  },
)

t.test('a second stack may write to a volume only if it is external, allowed or written already', async (t) => {
  const own = (stack: string) => ({ name: `${stack}_db`, labels: { [stackLabel]: stack }, ...mounting({ [stackLabel]: stack }) })
  const existing = [{ spec: own('prod') }]
  const admit = (spec: ServiceSpec, running = existing, mayShare = false) =>
    admitSharedVolumes(spec.labels?.[stackLabel] ?? '', [spec], running, { mayShare })
  const [preview, message] = [own('preview'), /volume data .* prod_db of stack prod/]
  t.throws(() => admit(preview), { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'in-use' }, message })
  t.match(admit(preview, existing, true), [message])
  t.match(admit(preview, [...existing, { spec: preview }]), [message])
  t.match(admitSharedVolumes('preview', [preview], existing, { mayShare: false, removed: [preview] }), [message], 'it was down')
  const mounts = (preview.task.mounts ?? []).map((mount) => ({ ...mount, readOnly: true }))
  t.match(admit({ ...preview, task: { ...preview.task, mounts } }), [message])
  t.strictSame(admit({ ...preview, ...data }), [])
  t.strictSame(admit(own('prod')), [])
})

t.test('a deploy is refused if the old writer of a volume cannot be updated before the new one starts', async (t) => {
  t.doesNotThrow(() => rejectEarlyWriters(plannerOf({ a: data }, { a: {}, b: data })))
  t.throws(
    () => rejectEarlyWriters(plannerOf({ a: data }, { a: { dependsOn: ['b'], preDeploy: { command: ['migrate'] } }, b: data })),
    {
      code: 'ERR_SKEIN_PRECONDITION',
      message: /^b may start while a still writes to data; .*--share-volumes/,
    },
  )
})
