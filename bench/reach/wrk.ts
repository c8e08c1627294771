/** Requests a second by route, beside Caddy and the last release. All have their defaults, so only skein keeps an access log. */
import { execFile, spawnSync } from 'node:child_process'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import * as skein from '../../lib/index.js'
import { ReleaseYard } from '../../test/cluster/releases.js'
import { lacksRelease, lastRelease } from '../../test/support/earlier-releases.js'
import { selfSigned } from '../../test/support/self-signed.js'
import { informationalRow, median, type Row, skipped, timesRival } from '../report.js'
import { caddy, startCaddy } from './caddy.js'
import { converged, firstResponse, hosts, httpPort, requestOnce, type Settings, webTask } from './cluster.js'

const run = promisify(execFile)
const host = hosts[0]
const roundSeconds = 4
const postScript = `wrk.method = "POST"\nwrk.body = string.rep("x", 200)\n`
/** The bars are multiples of each rival's rate. */
const loads: readonly { name: string; isPost?: true; isTls?: true; bars: { caddy?: number; released?: number } }[] = [
  { name: 'GET', bars: { caddy: 1, released: 1.25 } },
  { name: 'POST of 200 bytes', isPost: true, bars: { released: 1.5 } },
  { name: 'GET with TLS', isTls: true, bars: {} },
]

export async function besideRivalsByWrk({ runs }: Settings): Promise<readonly Row[]> {
  const lacksTools = spawnSync(caddy, ['version']).error || spawnSync('wrk').error
  const skipReason = lacksTools ? 'needs wrk, and caddy on PATH or its path in CADDY' : lacksRelease(lastRelease)
  if (skipReason) return [skipped('requests/s by route, wrk -t1 -c32', '≥ 1× rival', skipReason)]
  const [dir, pem] = [await mkdtemp(join(tmpdir(), 'skein-wrk-')), selfSigned(`IP:${host}`)]
  const yard = new ReleaseYard(lastRelease)
  await using _ = { [Symbol.asyncDispose]: () => yard.close().then(() => rm(dir, { recursive: true })) }
  const earlier: typeof skein = await import(pathToFileURL(join(dirname(yard.cli(lastRelease)), 'index.js')).href)
  await using ours = await siteOf(skein, join(dir, 'ours'), httpPort, pem)
  await using released = await siteOf(earlier, join(dir, 'released'), httpPort + 4, pem)
  await mkdir(join(dir, 'caddy'))
  await writeFile(join(dir, 'post.lua'), postScript)
  const rival = await startCaddy(join(dir, 'caddy'), pem, ours.taskPort, { hasLog: false })
  try {
    const rows: Row[] = []
    for (const { name, isPost, isTls, bars } of loads) {
      const sides = [ours, rival, released].map(({ port }) => ({
        args: [
          ...(isPost ? ['-s', join(dir, 'post.lua')] : []),
          ...(isTls ? [`https://${host}:${port + 1}/`] : ['-H', 'Host: web', `http://${host}:${port}/`]),
        ],
        rates: [] as number[],
      }))
      for (const { args } of sides) await rateOf(args, 2 * roundSeconds) // V8 compiles the hot code meanwhile
      for (let round = 0; round < runs; round++)
        for (const { args, rates } of round % 2 === 0 ? sides : sides.toReversed()) rates.push(await rateOf(args, roundSeconds))
      const [own = 0, ofCaddy = 0, ofReleased = 0] = sides.map(({ rates }) => median(rates))
      const row = (rivalName: string, rate: number, bar: number | undefined): Row => {
        const metric = `${name} by route, a second, beside ${rivalName}`
        return bar === undefined ? informationalRow(metric, own, rate, 'more') : timesRival(metric, own, rate, bar, 'more')
      }
      rows.push(row('Caddy', ofCaddy, bars.caddy), row(lastRelease, ofReleased, bars.released))
    }
    return rows
  } finally {
    await rival.stop()
  }
}

/** One peer with one task behind a route. HTTPS has the port after `port`. */
async function siteOf({ createPeer }: typeof skein, dir: string, port: number, pem: string) {
  const peer = await createPeer({ listen: `${host}:0`, dir, httpPort: port, httpsPort: port + 1 })
  const stop = () => peer.stop({ timeoutMs: 0 })
  try {
    await peer.secrets.create({ name: 'pem', data: pem })
    const routes = [{ host: 'web' }, { host, tls: { secret: 'pem' }, redirect: false }]
    await peer.services.create({ name: 'web', task: webTask, routes })
    await converged(peer, 'web')
    await firstResponse(() => requestOnce({ host, port }))
    return { port, taskPort: peer.endpoints.list()[0]?.ports[0] ?? 0, [Symbol.asyncDispose]: stop }
  } catch (error) {
    await stop()
    throw error
  }
}

async function rateOf(args: readonly string[], seconds: number): Promise<number> {
  const { stdout } = await run('wrk', ['-t1', '-c32', `-d${seconds}`, ...args])
  if (/Non-2xx|Socket errors/.test(stdout)) throw new Error(`requests have failed:\n${stdout}`)
  return Math.round(Number(/Requests\/sec:\s*(\S+)/.exec(stdout)?.[1]))
}
