/**
 * Tests that a session saved at login is already visible when the browser follows the redirect to another app instance. Three
 * managers each serve an Express app, and replicate over an in-memory network with added latency.
 */
import express from 'express'
import expressSession from 'express-session'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock } from '../../../../lib/base/system.js'
import { sessionStore } from '../../../../lib/frontends/adapters/express-session.js'
import { MemoryNetwork } from '../../../../lib/overlay/transport/index.js'
import { bootstrapCluster, realNetwork } from '../../test-nodes.js'
import { visit } from './sessions.js'
import { serve } from './support.js'

t.test(
  '500 logins follow their redirect to another instance, with 20 ms between the managers',
  { timeout: 240_000 },
  async (t) => {
    const memoryNetwork = new MemoryNetwork(systemClock)
    const slowNetwork = {
      ...realNetwork(systemClock),
      transport: memoryNetwork.host('127.0.0.1'),
      triage: async () => 'accepting' as const,
    }
    const { managers } = await bootstrapCluster(t, 3, 0, { network: slowNetwork, options: { logger: silentLogger } })
    memoryNetwork.delay('127.0.0.1', '127.0.0.1', 20)
    const sites = managers.map(async ({ peer }) => {
      const app = express().use(
        expressSession({ store: sessionStore(peer), secret: 's', resave: false, saveUninitialized: false }),
      )
      app.post('/login/:user', ({ session, params }, response) => {
        Object.assign(session, { user: params.user })
        response.redirect('/')
      })
      app.get('/', ({ session }, response) => void response.send((session as { user?: string }).user ?? 'nobody'))
      return (await serve(t, app)).url
    })
    const urls = await Promise.all(sites)
    const [users, seen] = [Array.from({ length: 500 }, (_, at) => at), [] as boolean[]]
    async function browse(): Promise<void> {
      for (let user = users.pop(); user !== undefined; user = users.pop()) {
        const login = await fetch(`${urls[user % 3]}/login/${user}`, { method: 'POST', redirect: 'manual' })
        const other = urls[(user + 1 + (user % 2)) % 3]
        seen.push((await visit(`${other}/`, login.headers.get('set-cookie')?.split(';')[0])).text === String(user))
        await login.text()
      }
    }
    await Promise.all(Array.from({ length: 25 }, browse))
    t.same({ logins: seen.length, stale: seen.filter((isFresh) => !isFresh).length }, { logins: 500, stale: 0 })
  },
)
