/**
 * Tests `services.ensure`, with which an app declares a service in its code. Only a spec that the service has not had before is
 * applied, so an old instance of the app cannot undo a deploy. A manual scale is kept.
 */
import t from 'tap'
import { mergeEnsureRecords, planEnsure } from '../../../../lib/model/spec/ensure.js'
import { declaredReplicas, type Service, type ServiceSpec } from '../../../../lib/model/spec/service.js'

/**
 * Each step is `ensure` or `set` (any other write), with an image tag and a replica count. Writing a bare tag pins a new digest,
 * here the step's index. Returns the final image and count.
 */
function play(steps: string): string {
  let service: Pick<Service, 'spec' | 'ensured'> | undefined
  let earlier: ServiceSpec[] = []
  for (const [at, step] of steps.split(', ').entries()) {
    const [action, tag, count] = step.split(' ')
    const input: ServiceSpec = {
      name: 'web',
      task: { image: `app:${tag}` },
      mode: count === 'global' ? count : { replicas: Number(count) },
    }
    const plan = action === 'ensure' ? planEnsure(input, service, earlier) : { spec: input }
    if ('spec' in plan) {
      const { image = '' } = plan.spec.task
      earlier = service === undefined ? [] : [service.spec]
      service = { ...service, spec: { ...plan.spec, task: { image: image.includes('@') ? image : `${image}@${at}` } } }
    }
    if ('ensured' in plan && service !== undefined)
      service = { ...service, ensured: mergeEnsureRecords(service.ensured, plan.ensured) }
  }
  return `${service?.spec.task.image} ${service && (declaredReplicas(service.spec) ?? 'global')}`
}

for (const [claim, steps, result] of [
  ['a moved tag is not a new spec', 'ensure a 1, ensure a 1', 'app:a@0 1'],
  ['an old process changes nothing', 'ensure a 1, ensure b 1, ensure c 1, ensure a 1, ensure a 9', 'app:c@2 1'],
  ['a rolled-back spec is not tried again', 'ensure a 1, ensure b 1, set a 1, set a 2, ensure b 1', 'app:a@3 2'],
  ['a new count keeps the pinned image', 'ensure a 1, ensure a 2, ensure a 1', 'app:a@0 2'],
  ['a scale outlasts new specs', 'ensure a 1, set a 5, ensure b 2, ensure c 3', 'app:c@3 5'],
  ['a scale to zero stays', 'ensure a 1, set a 0, ensure a 1, ensure b 1', 'app:b@3 0'],
  ['scaling back returns the count to the code', 'ensure a 1, set a 5, set a 1, ensure b 2', 'app:b@3 2'],
  ['a service made by other means is adopted', 'set a 1, ensure a 1', 'app:a@0 1'],
  ['a scale before the first ensure stays', 'set a 1, set a 4, ensure a 1', 'app:a@1 4'],
  ['specs set by other means count as earlier', 'set a 1, set b 1, ensure c 1, ensure a 1, ensure b 1', 'app:c@2 1'],
  ['a global service has no count', 'ensure a global, ensure b global, ensure a global', 'app:b@1 global'],
] as const) {
  t.test(`ensure: ${claim}`, async (t) => t.equal(play(steps), result))
}

t.test('ensure: the order of keys does not make a spec new', async (t) => {
  const spec = { name: 'web', task: { env: { A: '1', B: '2' } } }
  // `remember` only records the spec as seen, without updating the service.
  t.equal(planEnsure({ task: { env: { B: '2', A: '1' } }, name: 'web', mode: { replicas: 1 } }, { spec }, []).type, 'remember')
})
