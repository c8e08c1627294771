import { copyInput } from '../base/copy.js'
import { systemClock } from '../base/system.js'
import { asksToOperate, checkDashboardOptions, type DashboardOptions } from '../model/dashboard-options.js'
import { allNamespaces } from '../model/tenants/namespace.js'
import type { Cluster } from '../protocol/contract/cluster.js'
import { connect } from './client/connect.js'
import { namespaceOfApi } from './client/namespace-apis.js'
import type { Dashboard } from './types.js'

/** A dashboard that `serveDashboard` has started. */
export interface ServedDashboard extends Dashboard, AsyncDisposable {
  /** Closes the port, and ends every session. */
  stop(): Promise<void>
}

/**
 * Serves the dashboard from a client, until `stop()`. A link sees and does at most what `cluster` may. A visitor with an access
 * key gets the rights of that key instead. The links of `cluster.namespace('shop')` stay in that namespace, and drain no node.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PORT_IN_USE
 * @example
 * import { serveDashboard } from 'skein'
 *
 * const dashboard = await serveDashboard(cluster.namespace('*'), { listen: '127.0.0.1:8800' })
 * console.log(dashboard.link())
 */
export async function serveDashboard(cluster: Cluster, o: DashboardOptions = {}): Promise<ServedDashboard> {
  const options = checkDashboardOptions(copyInput(o))
  const web = await import('../features/web/dashboard/server.js')
  const namespace = namespaceOfApi(cluster)
  const { address, url, link, stop } = await web.serveDashboard({
    ...options,
    cluster,
    namespace: namespace === allNamespaces ? undefined : namespace,
    clock: systemClock,
    connect,
  })
  return {
    address,
    url,
    link: (asked) => link(asksToOperate(asked) ? 'operate' : 'read'),
    stop,
    [Symbol.asyncDispose]: stop,
  }
}
