/**
 * The installer behind `skein server` and the `skein/servers` API. It installs skein on Linux servers as a systemd unit, forms a
 * cluster of them, and lists, upgrades and removes them. It runs on the user's machine and uses the system's ssh, except for
 * `installServer`, which runs on the server itself. Each change is planned first, so that the caller can confirm it.
 *
 * May import: all lower layers. Must never know: terminals, flags, the file of contexts. No peer loads it.
 * @module
 */

export { addServers } from './add.js'
export type { ChangeOptions, ServerChange, ServerContext, ServerPlan } from './fleet.js'
export { installServer } from './install-here.js'
export type { ListedServer } from './list.js'
export { listServers } from './list.js'
export { removeServers } from './remove.js'
export type { ServerSettings } from './settings.js'
export { upgradeServers } from './upgrade.js'
