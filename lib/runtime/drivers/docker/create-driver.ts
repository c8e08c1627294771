import { randomUUID } from 'node:crypto'
import { SkeinError } from '../../../base/errors.js'
import { silentLogger } from '../../../base/logger.js'
import { rejectOnWindows } from '../../../base/windows.js'
import type { RuntimeDriver } from '../driver.js'
import { DockerDriver } from './docker-driver.js'
import { DockerStore } from './images/image-store.js'
import { type DockerDriverOptions, resolveDockerOptions } from './options.js'

/**
 * Runs each task as a container of the Docker engine on this host. Containers survive a crash of the peer, and its next start
 * takes them over. See docs/guides/containers.md.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 * @example
 * import { createPeer, dockerDriver, processDriver } from 'skein'
 *
 * const peer = await createPeer({ dir: '.skein', drivers: [dockerDriver(), processDriver()] })
 */
export function dockerDriver(options: DockerDriverOptions = {}): RuntimeDriver {
  rejectOnWindows('the docker driver')
  const settings = resolveDockerOptions(options)
  let driver: DockerDriver | undefined
  let isAttached = false
  const store = new DockerStore(() => attached(), settings.credentialHelpers)
  // A peer calls `attach` to give the driver its node id. Without a peer, as in the contract suite, the driver owns its
  // containers under a random id.
  const attached = (): DockerDriver => {
    driver ??= new DockerDriver(settings, store, { node: randomUUID(), dir: undefined, logger: silentLogger, statusChanged() {} })
    return driver
  }
  return {
    name: 'docker',
    isSelfSupervised: true,
    abilities: ['images', 'mounts', 'networks', 'limits', 'exec', 'stats', 'recover'],
    store,
    attach(host) {
      if (isAttached)
        throw new SkeinError(
          'ERR_SKEIN_INVALID_OPTION',
          'drivers: another peer uses this docker driver; call dockerDriver() for each peer',
          { option: 'drivers' },
        )
      isAttached = true
      void driver?.close()
      driver = new DockerDriver(settings, store, host)
    },
    status: () => attached().status(),
    ping: (signal) => attached().ping(signal),
    describe: () => attached().describe(),
    prepare: (task, signal) => attached().prepare(task, signal),
    recover: (tasks) => attached().recover(tasks),
    kept: () => attached().kept(),
    retain: (update, type) => attached().retain(update, type),
    retainedIds: (task) => attached().retained.ledger.candidateFor(task)?.genericIds,
    awaitPredecessors: (task, signal) => attached().awaitPredecessors(task, signal),
    async close() {
      isAttached = false
      await store.close()
      await driver?.close()
    },
  }
}
