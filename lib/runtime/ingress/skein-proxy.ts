/** The program of the proxy process. Its peer starts it, and `Lifetime` decides when it ends. */
import type { Port } from './channel.js'
import { Lifetime } from './proxy/lifetime.js'

if (!process.connected) process.exit()
new Lifetime(JSON.parse(process.argv[2] ?? '')).start(process as Port)
