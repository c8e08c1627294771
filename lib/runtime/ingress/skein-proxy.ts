/**
 * The entry point of a node's proxy process, which forwards client connections to tasks. The peer spawns it with an IPC channel
 * and the node's identity as JSON. `ProxyLifetime` decides when it exits.
 */
import type { IpcPort } from './channel.js'
import { ProxyLifetime } from './proxy/lifetime.js'

if (!process.connected) process.exit()
new ProxyLifetime(JSON.parse(process.argv[2] ?? '')).start(process as IpcPort)
