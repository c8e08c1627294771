/**
 * Lets the drill (the fault-injection test) check that release 0.4.0 reports the cause of an outage. That release has no list of
 * problems and no ids, so the text of `skein why`, `status` and `doctor` is searched. An errand is a client's kind of request,
 * and a door is the host that it connects to.
 */
import type { Host } from '../site/host.js'
import type { Disturbance, Errand } from './anomalies.js'
import { type Door, shopHost } from './clients.js'

/**
 * The commands that an operator runs to diagnose a failing request, in order. `doctor` is last, because it starts containers on
 * every host.
 */
export function diagnosticCommandsFor(errand: Errand, door: Door): readonly (readonly string[])[] {
  const store = { order: [['why', 'tcp://db.shop:5432']], cart: [['why', 'tcp://cache.shop:6379']], page: [], socket: [] }
  return [['why', `http://${shopHost}/api/version`, '--address', door.address], ...store[errand], ['status'], ['doctor']]
}

/** The lines of a command that report a problem. */
export async function complaintsOf(host: Host, args: readonly string[]): Promise<readonly string[]> {
  const { stdout, stderr } = await host.run(['skein', ...args, '--wide', '--timeout', '20s'])
  const lines = [...stdout.split('\n').filter((line) => /[✖○]|^(warning|broken)/.test(line)), ...stderr.split('\n')]
  // The warning about an old Node version names every host, and explains no outage.
  return lines.filter((line) => line.trim() !== '' && !line.includes('not checked') && !line.startsWith('○ runtime'))
}

/** Whether a complaint names a disturbed host, a service that the errand needs, or the lack of a quorum. Pure. */
export function namesCause(complaints: readonly string[], errand: Errand, disturbances: readonly Disturbance[]): boolean {
  const hosts = disturbances.flatMap(({ host }) => host ?? [])
  const services = ['app', 'api', 'web', 'front', ...(errand === 'order' ? ['db'] : []), ...(errand === 'cart' ? ['cache'] : [])]
  const causes = [
    ...hosts,
    ...services.map(
      (service) => `shop_${service} (runs 0|runs, but accepts|has no healthy|has no task|keeps crashing|responds with errors)`,
    ),
    'no (quorum|leader)',
    'No manager is responding',
    '[01] of 3 managers',
  ]
  const pattern = new RegExp(`\\b(${causes.join('|')})\\b`)
  return complaints.some((line) => pattern.test(line) && !/^. (log|clocks|certificates|releases) /.test(line))
}
