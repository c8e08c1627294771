/** A kiosk beside the shop grows with its visitors, sleeps without them, and is woken. The engines show its count. */
import { isSkeinError, SkeinError } from '../../../lib/base/errors.js'
import { isRunning } from './engine.js'
import type { Operator } from './operator.js'

const spec = {
  name: 'kiosk',
  task: { image: 'registry.test/nginx:v0' },
  autoscale: { min: 0, max: 3, requestsPerSecond: 10, downAfterMs: 3_000 },
}

export async function autoscale(operator: Operator): Promise<void> {
  const { world } = operator
  const { services } = operator.terminal.cluster
  const count = (): number => world.containers().filter((each) => each.program.role === 'kiosk' && isRunning(each)).length
  /** Resolves with the obstacle, unless the call is done now or was done before. */
  const attempt = (call: Promise<unknown>, done?: 'ERR_SKEIN_ALREADY_EXISTS' | 'ERR_SKEIN_NOT_FOUND') =>
    call.then(
      () => undefined,
      (error: unknown) => {
        if (!(error instanceof SkeinError)) throw error
        return done !== undefined && isSkeinError(error, done) ? undefined : error.message
      },
    )
  const has = (wanted: number, perSecond: number): Promise<void> => {
    world.tell(`the kiosk gets ${perSecond} requests a second`)
    return operator.until(async () => {
      world.kiosk = { perSecond, visitedAtMs: perSecond + world.kiosk.perSecond > 0 ? world.time.nowMs : world.kiosk.visitedAtMs }
      if (count() === wanted) return undefined
      if (perSecond > 0)
        await Promise.all(world.hosts.flatMap(({ peer }) => (peer?.isServing ? [attempt(peer.wake(spec.name))] : [])))
      else if (
        count() < 3 &&
        operator.weather === 'calm' &&
        world.time.nowMs - world.kiosk.visitedAtMs < spec.autoscale.downAfterMs - 1_000
      )
        world.judge.breaks('service', 'the kiosk has shrunk before its time')
      return `the kiosk has ${count()} containers, not ${wanted}`
    })
  }
  await operator.until(() => attempt(services.create(spec), 'ERR_SKEIN_ALREADY_EXISTS'))
  await has(3, 30)
  await has(0, 0)
  await has(1, 1)
  await operator.until(() => attempt(services.remove(spec.name, { wait: true }), 'ERR_SKEIN_NOT_FOUND'))
  world.kiosk = { ...world.kiosk, perSecond: 0 }
}
