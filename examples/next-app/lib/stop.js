// lib/stop.js
import { subscribe } from 'node:diagnostics_channel'
import { getPeer } from './peer.js'

export async function stopOnSignal() {
  if (!process.env.NEXT_MANUAL_SIG_HANDLE) throw new Error('Set NEXT_MANUAL_SIG_HANDLE=true, or Next.js exits during a job')
  const peer = await getPeer()
  // Next.js does not expose its HTTP server, but Node names it with each request.
  let server
  subscribe('http.server.request.start', (started) => {
    if (started.socket.localPort !== Number(process.env.PORT)) return
    server = started.server
    if (!server.listening) started.response.setHeader('connection', 'close') // or a busy connection would stay open
  })
  peer.onStop(() => server && new Promise((resolve) => server.close(resolve)))
  for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => void peer.stop({ timeoutMs: 20_000 }))
  void peer.ended.then((failure) => process.exit(failure ? 1 : 0))
}
