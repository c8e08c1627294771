/**
 * servers: installs skein on Linux servers through the system's ssh, and forms a cluster of them.
 *
 * May import: all lower layers. Must never know: terminals, flags, the file of contexts. No peer loads it.
 * @module
 */
export type { SshOptions } from './ssh.js'
export { connectThroughSsh, type TunnelOptions } from './tunnel.js'
