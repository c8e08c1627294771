/**
 * `skein/servers`: the commands of `skein server` as functions. They install skein on Linux servers through ssh, form a cluster
 * of them, and list, upgrade and remove them.
 * @module
 */

export { type AddOptions, addServers } from '../frontends/servers/add.js'
export type { InstallOptions } from '../frontends/servers/carry-out.js'
export type { ChangeOptions, ServerChange, ServerContext, ServerPlan } from '../frontends/servers/fleet.js'
export { type InstallServerOptions, installServer } from '../frontends/servers/install-here.js'
export { type ListedServer, listServers } from '../frontends/servers/list.js'
export type { NodeOptions } from '../frontends/servers/node-source.js'
export { type RemoveOptions, removeServers } from '../frontends/servers/remove.js'
export type { RestoreServersOptions } from '../frontends/servers/restore.js'
export type { ServerSettings } from '../frontends/servers/settings.js'
export type { SshOptions } from '../frontends/servers/ssh.js'
export { connectThroughSsh, type TunnelOptions } from '../frontends/servers/tunnel.js'
export { type UpgradeOptions, upgradeServers } from '../frontends/servers/upgrade.js'
