/**
 * Tests `newServiceSpec`, which validates a submitted spec against the service's previous one (`was`). It rejects restart windows
 * that are too short for their attempts, and keeps the previous order of lists whose order has no meaning.
 */
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError } from '../../../../lib/base/errors.js'
import { inOrderOf, newServiceSpec } from '../../../../lib/model/spec/new-spec.js'
import type { RestartPolicy, ServiceSpec } from '../../../../lib/model/spec/service.js'

const web: ServiceSpec = { name: 'web', task: { command: ['node'] } }

function rejectionOf(restart: RestartPolicy, was?: ServiceSpec): string | undefined {
  try {
    newServiceSpec({ ...web, restart }, was)
    return undefined
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) return error.message
    throw error
  }
}

/**
 * A policy, and whether it is accepted. The window must exceed `attemptsMax` times the delay (5 s by default), or the limit could
 * never be reached. A window of 0 and a missing `attemptsMax` are unlimited.
 */
const windows: readonly (readonly [RestartPolicy, boolean])[] = [
  [{ attemptsMax: 2, delayMs: 1_000, windowMs: 1_000 }, false],
  [{ attemptsMax: 2, delayMs: 1_000, windowMs: 2_000 }, false],
  [{ attemptsMax: 2, delayMs: 1_000, windowMs: 2_001 }, true],
  [{ attemptsMax: 1, windowMs: 5_000 }, false],
  [{ attemptsMax: 3, delayMs: 5_000, windowMs: 120_000 }, true],
  [{ attemptsMax: 3, delayMs: 0, windowMs: 1 }, true],
  [{ attemptsMax: 3, windowMs: 0 }, true],
  [{ windowMs: 1 }, true],
]
for (const [restart, isAccepted] of windows) {
  t.test(`restart ${JSON.stringify(restart)} is ${isAccepted ? 'accepted' : 'refused'}`, async (t) => {
    const rejection = rejectionOf(restart)
    if (isAccepted) t.equal(rejection, undefined)
    else t.match(rejection, /^restart\.windowMs: is too short for restart\.attemptsMax: .*choose more than \d+ ms/)
  })
}

t.test('a service stored with too short a window can be scaled, but a new short window is refused', async (t) => {
  const restart = { attemptsMax: 2, delayMs: 1_000, windowMs: 1_000 }
  t.equal(rejectionOf(restart, { ...web, restart }), undefined)
  t.match(rejectionOf({ ...restart, windowMs: 500 }, { ...web, restart }), /too short/)
})

t.test('another order or notation of the same lists is the same spec', async (t) => {
  const was: ServiceSpec = {
    name: 'web',
    task: {
      command: ['node'],
      env: { A: '1', B: '2' },
      networks: ['front', 'back'],
      secrets: ['a', { secret: 'b', target: 'c' }],
      configs: [{ config: 'n', target: '/etc/n' }, 'm'],
    },
    placement: { constraints: ['node.labels.zone == eu', 'node.role != manager'] },
  }
  const now: ServiceSpec = {
    name: 'web',
    task: {
      env: { B: '2', A: '1' },
      command: ['node'],
      networks: ['back', 'front'],
      secrets: [{ secret: 'b', target: 'c' }, { secret: 'a' }],
      configs: ['m', { config: 'n', target: 'etc/n' }],
    },
    placement: { constraints: ['node.role!=manager', 'node.labels.zone==EU'] },
  }
  t.ok(isDeepStrictEqual(newServiceSpec(now, was), was))
  t.same(inOrderOf(was, { ...now, task: { ...now.task, networks: ['front'] } }).task.networks, ['front'])
  t.same(inOrderOf(was, web), web, 'what is left out stays left out')
})

t.test('lists whose order matters keep the new order', async () => {
  const values = fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd'), { minLength: 1 })
  await fc.assert(
    fc.property(values, values, (before, after) => {
      const spec = (list: string[]): ServiceSpec => ({
        name: 'web',
        task: { command: list },
        placement: { spread: list.map((each) => `node.labels.${each}`) },
      })
      return isDeepStrictEqual(newServiceSpec(spec(after), spec(before)), spec(after))
    }),
  )
})
