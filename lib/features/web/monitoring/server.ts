/** Serves /metrics, /livez, /readyz and /servingz. */
import { type HttpServer, sendJson, serveHttp } from '../http-server.js'
import { type MetricValues, prometheusText } from './prometheus.js'

export interface MonitoredPeer {
  metrics(): Promise<MetricValues>
  /** Empty while the peer is live. */
  notLiveReasons(): readonly string[]
  /** Empty while the peer is ready. */
  notReadyReasons(): readonly string[]
  /** Empty while the node can forward client traffic to services. */
  notServingReasons(): Promise<readonly string[]>
}

/** @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION */
export function serveMonitoring(listen: string, peer: MonitoredPeer): Promise<HttpServer> {
  const probes = new Map<string, () => readonly string[] | Promise<readonly string[]>>([
    ['/livez', () => peer.notLiveReasons()],
    ['/readyz', () => peer.notReadyReasons()],
    ['/servingz', () => peer.notServingReasons()],
  ])
  return serveHttp('monitoring', listen, async ({ method }, response, path) => {
    const probe = probes.get(path)
    if (method !== 'GET' && method !== 'HEAD') {
      sendJson(response.setHeader('allow', 'GET, HEAD'), 405, { error: 'use GET or HEAD' })
    } else if (path === '/metrics') {
      const [metrics, unserved] = await Promise.all([peer.metrics(), peer.notServingReasons()])
      const text = prometheusText({
        ...metrics,
        /** 1 if `/readyz` responds with 200, otherwise 0. */
        skein_ready: Number(peer.notReadyReasons().length === 0),
        /** 1 if `/servingz` responds with 200, otherwise 0. */
        skein_serving: Number(unserved.length === 0),
      })
      response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }).end(text)
    } else if (probe !== undefined) {
      const reasons = await probe()
      const ok = reasons.length === 0
      sendJson(response, ok ? 200 : 503, { ok, reasons })
    } else {
      sendJson(response, 404, { error: 'no such path; use /metrics, /livez, /readyz or /servingz' })
    }
  })
}
