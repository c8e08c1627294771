/**
 * The autoscaling step of the simulated drill (a seeded chaos test). An extra service, `kiosk`, must scale up under load, scale
 * to zero when idle, and wake on a request. Replicas are counted in the simulated engines.
 */
import { SkeinError } from '../../../../lib/base/errors.js'
import { isRunning } from './engine.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'

const spec = {
  name: 'kiosk',
  task: { image: 'registry.test/nginx:v0' },
  autoscale: { min: 0, max: 3, requestsPerSecond: 10, downAfterMs: 3_000 },
}

export async function autoscale(operator: Operator): Promise<void> {
  const { sim, terminal } = operator
  const { journal } = sim.checker
  const { services } = terminal.cluster
  const count = (): number => sim.containers().filter((each) => each.program.role === 'kiosk' && isRunning(each)).length
  // Sets the request rate, and polls until `wanted` containers run. The callback returns a reason to keep waiting, or undefined.
  const awaitReplicasAtLoad = (wanted: number, perSecond: number): Promise<void> => {
    sim.record(`the kiosk gets ${perSecond} requests a second`)
    return operator.until(async () => {
      // `visitedAtMs` is the last time at which there was any load.
      sim.kiosk = { perSecond, visitedAtMs: perSecond + sim.kiosk.perSecond > 0 ? sim.time.nowMs : sim.kiosk.visitedAtMs }
      if (count() === wanted) return undefined
      // Under load, each peer asks for the service to be woken, as its proxy would. Without load, a scale-down before
      // `downAfterMs` fails the drill, unless a fault on a host explains the missing container.
      if (perSecond > 0)
        await Promise.all(sim.hosts.flatMap(({ peer }) => (peer?.isServing ? [peer.wake(spec.name).catch(rethrowBug)] : [])))
      else if (
        count() < 3 &&
        sim.time.nowMs - sim.kiosk.visitedAtMs < spec.autoscale.downAfterMs - 1_000 &&
        !journal.excuse('wrong containers', {
          hosts: sim.hosts.filter(lacksKiosk).map(({ name }) => name),
          startMs: sim.time.nowMs,
        })
      )
        sim.checker.breaks('service', 'the kiosk has shrunk before its time')
      return `the kiosk has ${count()} containers, not ${wanted}`
    })
  }
  // `insist` retries until the call succeeds. The error code is accepted too, because an earlier attempt may have taken effect.
  await operator.insist(() => terminal.call('service create', () => services.create(spec), 'ERR_SKEIN_ALREADY_EXISTS'))
  await awaitReplicasAtLoad(3, 30)
  await awaitReplicasAtLoad(0, 0)
  await awaitReplicasAtLoad(1, 1)
  await operator.insist(() =>
    terminal.call('service rm', () => services.remove(spec.name, { wait: true }), 'ERR_SKEIN_NOT_FOUND'),
  )
  sim.kiosk = { ...sim.kiosk, perSecond: 0 }
}

/** Ignores a SkeinError, because the next poll retries a failed wake. */
function rethrowBug(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}

function lacksKiosk({ engine }: Host): boolean {
  return ![...engine.containers].some((each) => each.program.role === 'kiosk' && isRunning(each))
}
