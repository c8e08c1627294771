/** The program of the proxy process. Its peer starts it, and `Lifetime` decides when it ends. */
import type { IpcPort } from './channel.js'
import { ProxyLifetime } from './proxy/lifetime.js'

if (!process.connected) process.exit()
new ProxyLifetime(JSON.parse(process.argv[2] ?? '')).start(process as IpcPort)
