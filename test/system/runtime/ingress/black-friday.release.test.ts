/**
 * Tests autoscaling under a traffic spike. The load on ten replicas rises fivefold, and the leader is killed while the service
 * scales up. The `fleet` is three managers, each in its own process.
 */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { clientUrl } from '../../../../lib/frontends/cli/demo/observe.js'
import { connect } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { openFleet } from '../../../support/fleet.js'
import { freePort } from '../../../support/ports.js'
import { get } from '../../../support/web.js'

/** The replicas run Perl, because fifty Node processes would take gigabytes of memory. */
const server = `use Socket;
socket(S, AF_INET, SOCK_STREAM, 0); bind(S, sockaddr_in($ENV{PORT}, INADDR_ANY)) or die $!; listen(S, 64); $SIG{PIPE} = 'IGNORE';
while (accept(C, S)) { syswrite(C, "HTTP/1.1 200 OK\\r\\nContent-Length: 2\\r\\nConnection: close\\r\\n\\r\\nok") if sysread(C, $_, 4096); close(C) }`

const hasPerl = process.platform === 'linux' && spawnSync('perl', ['-MSocket', '-e1']).status === 0
/** The tasks of a killed peer end a moment after it, and may accept a request until then. */
const dyingMs = 1_000

t.test(
  'a service scales from 10 to 50 replicas and back, although the leader is killed',
  { skip: hasPerl ? false : 'needs Linux and perl', timeout: 300_000 },
  async (t) => {
    const fleet = await openFleet()
    t.teardown(() => fleet.stop())
    const port = await freePort()
    const addressOf = (name: string): string => `127.0.44.${name.slice(1)}`
    const start = (name: string, join?: string) =>
      fleet.start(fleet.add(name, 'manager'), join, [
        '--listen',
        `${addressOf(name)}:0`,
        '--http-port',
        String(port),
        '--https-port',
        '0',
      ])
    const { invite } = await start('m1')
    await Promise.all(['m2', 'm3'].map((name) => start(name, invite?.manager)))
    const cluster = await connect(clientUrl(fleet))
    t.teardown(() => cluster[Symbol.asyncDispose]())
    await eventually('three managers vote', async () => (await cluster.clusterStatus()).quorum.voters === 3)
    const autoscale = { min: 10, max: 50, requestsPerSecond: 2, downAfterMs: 3_000 }
    const spec = {
      name: 'shop',
      task: { command: ['perl', '-e', server] },
      routes: [{ host: 'shop.test' }],
      update: { monitorMs: 200 },
    }
    t.equal((await cluster.services.create({ ...spec, autoscale }, { wait: true })).running, 10)

    const leader = fleet.peer((await cluster.clusterStatus()).leaderName ?? '')
    const proxyAddresses = fleet.peers.filter((peer) => peer !== leader).map(({ name }) => addressOf(name))
    const visit = (proxyAddress: string) => get(proxyAddress, `http://shop.test:${port}/`).then(({ status }) => status, String)
    for (const proxyAddress of proxyAddresses)
      await eventually(`${proxyAddress} serves`, async () => (await visit(proxyAddress)) === 200)
    const visits: Promise<{ beganMs: number; endedMs: number; status: unknown }>[] = []
    // The target is 2 requests a second for each replica, so 21 suit about 10 replicas, and five times as many need all 50.
    let [perSecond, owed, lastMs] = [21, 0, performance.now()]
    const timer = setInterval(() => {
      const beganMs = performance.now()
      for (owed += ((beganMs - lastMs) * perSecond) / 1_000; owed >= 1; owed--)
        visits.push(
          visit(proxyAddresses[visits.length % 2] as string).then((status) => ({ beganMs, endedMs: performance.now(), status })),
        )
      lastMs = beganMs
    }, 25)
    t.teardown(() => clearInterval(timer))
    const untilReplicas = (what: string, holds: (desired: number, running: number) => boolean) =>
      eventually(what, () => cluster.services.get('shop').then(({ desired, running }) => holds(desired, running)))

    await eventually('the usual load is served', async () => visits.length > 50)
    perSecond *= 5
    await untilReplicas('the service grows', (desired) => desired >= 20)
    await fleet.kill(leader)
    await eventually('the dead node is down', async () => (await cluster.nodes.get(leader.name)).state === 'down')
    await untilReplicas('50 replicas run', (desired, running) => desired === 50 && running === 50)
    perSecond = 10
    await untilReplicas('10 replicas run', (desired, running) => desired === 10 && running === 10)
    await eventually('the other 40 have ended', async () => {
      const { items } = await cluster.tasks.list({ service: 'shop' })
      return items.filter(({ observed, away }) => observed === 'running' && !away).length === 10
    })
    clearInterval(timer)

    const failed = (await Promise.all(visits)).filter(({ status }) => status !== 200)
    const { lastKillMs } = fleet
    t.comment(`${failed.length} of ${visits.length} requests failed`)
    t.strictSame(
      failed.filter(({ beganMs, endedMs }) => beganMs > lastKillMs + dyingMs || endedMs < lastKillMs - dyingMs),
      [],
      'only requests that the killed node held have failed',
    )
    t.match(await cluster.services.get('shop'), {
      specVersion: 1,
      rollout: undefined,
      scaling: { reason: /requests a second, target 2/ },
    })
  },
)
