/**
 * The harness for deploy tests: the three simulated hosts of the drill (the fault-injection test), on virtual time, with clients
 * that deploy one stack. The same seed always gives the same run. An image with the tag `bad` crashes.
 */
import '../../../../../lib/features/images/index.js'
import { createHash } from 'node:crypto'
import { messageOf } from '../../../../../lib/base/errors.js'
import { pause } from '../../../../../lib/base/pause.js'
import { seededRandom } from '../../../../../lib/base/random.js'
import { callerIn } from '../../../../../lib/control/client/namespaces.js'
import type { ControlCaller, UnaryMethod } from '../../../../../lib/protocol/contract/control.js'
import type { Assigned } from '../../../../../lib/runtime/drivers/driver.js'
import { clusterOver } from '../../../../support/cluster-over.js'
import { whyClusterUnsettled } from '../../../drill/simulated/check-rest.js'
import { isRunning } from '../../../drill/simulated/engine.js'
import { bootstrapCluster, clusterKeys } from '../../../drill/simulated/founding.js'
import { type Behaviour, type Program, tagOf } from '../../../drill/simulated/programs.js'
import { withCollectableSignals } from '../../../drill/simulated/signals.js'
import { Site, type SiteObserver, type SiteProxy } from '../../../drill/simulated/site.js'
import { Terminal } from '../../../drill/simulated/terminal.js'

export const forever = new Promise<never>(() => undefined)

/**
 * `Site` simulates the hosts, their network and their Docker engines. It calls `programOf` and `behaviourOf` to learn what a
 * task's container runs, and when it becomes healthy or crashes. These tests need no proxy or traffic.
 */
export class DeploySite extends Site {
  readonly terminal = new Terminal(this)
  readonly admin = this.terminal.cluster
  /** The digest that the next fake build reports. */
  builtDigest = `sha256:${createHash('sha256').digest('hex')}`
  /** Resolves with the first unexpected error inside the simulation, which fails the test. */
  readonly escaped = Promise.withResolvers<unknown>()
  readonly checker: SiteObserver = { mounted: () => undefined, check: () => undefined, escaped: this.escaped.resolve }

  programOf({ serviceName = '', spec }: Assigned): Program {
    return { name: serviceName, role: 'app', version: tagOf(spec.image), settings: '' }
  }

  behaviourOf({ version }: Program): Behaviour {
    return { afterMs: this.time.between(20, 400), outcome: version === 'bad' ? 'crashes' : 'serves' }
  }

  proxyOf(): SiteProxy {
    return { handle: () => undefined }
  }

  requestsPerSecond(): number {
    return 0
  }

  sleep(ms: number): Promise<void> {
    return pause(this.time.clock, ms)
  }

  async until(holds: () => boolean | Promise<boolean>, withinMs = 60_000): Promise<void> {
    for (const endMs = this.time.nowMs + withinMs; !(await holds()); await this.sleep(withinMs / 300))
      if (this.time.nowMs > endMs) throw new Error(`not within ${withinMs} ms: ${holds}`)
  }

  /** The running containers, sorted, such as `app_web:v1`. */
  running(): readonly string[] {
    return this.containers()
      .filter(isRunning)
      .map(({ program }) => `${program.name}:${program.version}`)
      .sort()
  }

  /**
   * A client in the namespace `team`. Its builds are faked.
   * @param before Delays or fails a call.
   * @param onResponse Called after a call has settled.
   */
  client(before: (method: UnaryMethod) => unknown = () => undefined, onResponse: (method: UnaryMethod) => void = () => {}) {
    const inner = callerIn('team', this.terminal.caller)
    const built = { build: 'b', node: 'n', nodeName: 'h1' }
    const call: ControlCaller['call'] = async (method, params, head) => {
      await before(method)
      if (!method.startsWith('builds.')) return await inner.call(method, params, head).finally(() => onResponse(method))
      return (method === 'builds.read' ? { lines: [], next: 0, end: { digest: this.builtDigest } } : built) as never
    }
    return clusterOver({ ...inner, call }, this.time.clock)
  }
}

/**
 * Bootstraps a simulated cluster, waits until it is healthy, and runs `play` on it. An error includes the seed and the last 60
 * lines of the simulation's log.
 */
export async function onSite(seed: number, play: (site: DeploySite) => Promise<void>): Promise<void> {
  const site = new DeploySite(seed, { engines: 0.25, tickMs: 1_500 })
  for (const keys of await clusterKeys(1)) bootstrapCluster(site, keys, seededRandom(1))
  const run = async (): Promise<void> => {
    for (const host of site.hosts) host.startPeer()
    await site.until(() => whyClusterUnsettled(site) === undefined)
    await site.admin.namespaces.create({ name: 'team' })
    await Promise.race([play(site), site.escaped.promise.then((error) => Promise.reject(error))])
  }
  await withCollectableSignals(() => site.time.run(run())).catch((cause: unknown) => {
    throw new Error(`seed ${seed}: ${messageOf(cause)}\n${site.story.slice(-60).join('\n')}`, { cause })
  })
}

/** The stack `app`, from the versions of its services. Names that begin with `db` share a volume, and `built` is built. */
export function fileOf(versions: Readonly<Record<string, string>>, deploy: object = {}) {
  const services = Object.entries(versions).map(([name, version]) => [
    name,
    {
      image: `registry.test/${name}:${version}`,
      deploy: {
        update_config: { monitor: '1s', failure_action: 'rollback' },
        restart_policy: { max_attempts: 1, delay: '100ms' },
        ...deploy,
      },
      ...(name.startsWith('db') && { volumes: ['data:/data'] }),
      ...(name === 'built' && { build: '.' }),
    },
  ])
  const text = JSON.stringify({ services: Object.fromEntries(services), volumes: { data: {} } })
  return { name: 'app', text, files: { Dockerfile: 'FROM scratch' } }
}
