/** Requests a second by route, beside Caddy. */
import { execFile, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { createPeer } from '../../lib/index.js'
import { selfSigned } from '../../test/support/self-signed.js'
import { informationalRow, median, type Row, skipped, timesRival } from '../report.js'
import { converged, firstResponse, hosts, httpPort, requestOnce, type Settings, webTask } from './cluster.js'
import { processorMicros, type Rival, startRival } from './rivals.js'

const run = promisify(execFile)
export const caddy = process.env.CADDY ?? 'caddy'
const host = hosts[0]
const roundSeconds = 4
/** V8 needs about this many requests to optimise the proxy. */
const warmUpRequests = 30_000
/** 32 requests are under way in both, which is also the number of idle connections that Caddy keeps to a server. */
const loads = [
  { figure: 'requests/s by route, HTTP/1.1', times: 0.85, scheme: 'http', offset: 0, args: ['--h1', '-c', '32'] },
  { figure: 'requests/s by route, HTTP/2 with TLS', times: 0.6, scheme: 'https', offset: 1, args: ['-c', '4', '-m', '8'] },
] as const

/** Each proxy has the last core to itself, and writes its access log to disk. */
export async function besideCaddy({ runs }: Settings): Promise<readonly Row[]> {
  const skipReason = missingPrerequisite()
  if (skipReason !== undefined) return loads.map(({ figure, times }) => skipped(figure, `≥ ${times}× rival`, skipReason))
  const dir = await mkdtemp(join(tmpdir(), 'skein-caddy-'))
  const own = /Cpus_allowed_list:\s*(\S+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0'
  const cores = coresIn(own)
  const [last, others] = [String(cores.at(-1)), cores.slice(0, -1).join()]
  // The task, the peer and h2load inherit the other cores.
  await pin(process.pid, others)
  const peer = await createPeer({ listen: `${host}:0`, dir: join(dir, 'peer'), httpPort, httpsPort: httpPort + 1 })
  let rival: Rival | undefined
  try {
    const pem = selfSigned(`IP:${host}`)
    await peer.secrets.create({ name: 'pem', data: pem })
    const routes = [{ host: 'web' }, { host, tls: { secret: 'pem' }, redirect: false }]
    await peer.services.create({ name: 'web', task: webTask, routes })
    await converged(peer, 'web')
    const skein = await firstResponse(async () => {
      await requestOnce({ host, port: httpPort })
      const pid = Number(peer.metrics().skein_ingress_pid)
      await pin(pid, last)
      return { port: httpPort, pid }
    })
    rival = await startCaddy(dir, pem, peer.endpoints.list()[0]?.ports[0] ?? 0, { core: last, hasLog: true })
    const rows: Row[] = []
    for (const load of loads) {
      const [ours, theirs]: [Round[], Round[]] = [[], []]
      for (const proxy of [skein, rival]) await measure(proxy, load, ['-n', String(warmUpRequests)])
      for (let round = 0; round < runs; round++) {
        ours.push(await measure(skein, load))
        theirs.push(await measure(rival, load))
      }
      const of = (rounds: Round[], key: keyof Round): number => Math.round(median(rounds.map((each) => each[key])))
      rows.push(timesRival(load.figure, of(ours, 'rate'), of(theirs, 'rate'), load.times, 'more'))
      rows.push(informationalRow("  the proxy's processor time per request, µs", of(ours, 'cost'), of(theirs, 'cost'), 'less'))
    }
    return rows
  } finally {
    await rival?.stop()
    await peer.stop({ timeoutMs: 0 })
    await pin(process.pid, own)
    await rm(dir, { recursive: true })
  }
}

interface Round {
  readonly rate: number
  readonly cost: number
}

function missingPrerequisite(): string | undefined {
  if (spawnSync(caddy, ['version']).error) return 'needs caddy on PATH, or its path in CADDY'
  if (spawnSync('h2load', ['--version']).error) return 'apt-get install nghttp2-client'
  return spawnSync('taskset', ['--version']).error || availableParallelism() < 2 ? 'needs taskset and two cores' : undefined
}

/** Reads a list such as `0-2,5`. */
function coresIn(list: string): readonly number[] {
  return list.split(',').flatMap((range) => {
    const [from = 0, to = from] = range.split('-').map(Number)
    return Array.from({ length: to - from + 1 }, (_, index) => from + index)
  })
}

async function pin(pid: number, cores: string): Promise<void> {
  await run('taskset', ['--all-tasks', '--cpu-list', '--pid', cores, String(pid)])
}

export async function startCaddy(
  dir: string,
  pem: string,
  taskPort: number,
  { core, hasLog }: { core?: string; hasLog: boolean },
): Promise<Rival> {
  const port = httpPort + 2
  const config = `{
      admin off
      auto_https off
      skip_install_trust
      persist_config off
      ocsp_stapling off
      default_bind ${host}
      log {
        level ERROR
      }
      servers {
        protocols h1 h2
      }
    }
    (site) {
      ${hasLog ? `log {\n output file ${dir}/access.log\n}` : ''}
      reverse_proxy 127.0.0.1:${taskPort}
    }
    http://:${port} {
      import site
    }
    https://${host}:${port + 1} {
      tls ${dir}/pem ${dir}/pem
      import site
    }\n`
  await writeFile(join(dir, 'pem'), pem)
  await writeFile(join(dir, 'Caddyfile'), config)
  const args = ['run', '--config', join(dir, 'Caddyfile')]
  if (core === undefined) return await startRival({ host, port }, caddy, args, { HOME: dir })
  return await startRival({ host, port }, 'taskset', ['--cpu-list', core, caddy, ...args], { HOME: dir })
}

async function measure(
  { port, pid }: Pick<Rival, 'port' | 'pid'>,
  { scheme, offset, args }: (typeof loads)[number],
  length = ['-D', String(roundSeconds)],
): Promise<Round> {
  const before = processorMicros(pid)
  const { stdout } = await run('h2load', [...args, ...length, `${scheme}://${host}:${port + offset}/`])
  const done = Number(/ (\d+) succeeded, 0 failed, 0 errored/.exec(stdout)?.[1])
  const isRightProtocol = scheme === 'http' || stdout.includes('protocol: h2')
  if (!(done > 0 && isRightProtocol && stdout.includes(' 0 3xx'))) throw new Error(`requests have failed:\n${stdout}`)
  return { rate: done / roundSeconds, cost: (processorMicros(pid) - before) / done }
}
