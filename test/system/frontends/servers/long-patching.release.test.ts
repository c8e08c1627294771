/**
 * Tests routine maintenance of three servers with real systemd: Docker restarts, a Node upgrade and reboots. They run a website
 * and PostgreSQL, and `underLoad` sends requests and inserts meanwhile. `server(line)` runs `skein server`, and `on(n, script)`
 * runs as root on server hN.
 */
import { appendFileSync, copyFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Task } from '../../../../lib/index.js'
import { imagesBlocker } from '../../../simulation/drill/images/index.js'
import { eventually } from '../../../support/cluster.js'
import { outcomeOf, serversBlocker } from '../../../support/servers.js'
import { all, prepareSite, sql, underLoad } from './patched-site.js'
import { roles, startTestServers } from './support.js'

const [skip, timeout] = [serversBlocker() ?? imagesBlocker() ?? false, 840_000]
t.setTimeout(timeout)

t.test('three servers run a site and a database', { skip, timeout }, async (t) => {
  const servers = await startTestServers(t, 3)
  const { server, skein, on } = servers
  // The test system comes with Docker, whose settings skein leaves alone.
  for (const n of all) await on(n, `echo '{"live-restore": true}' >/etc/docker/daemon.json; systemctl restart docker`)
  await prepareSite(servers)
  t.match(await server('add h1 h2 h3 -y'), { code: 0 })
  t.match(await skein(['deploy', '-y']), { code: 0 })

  const running = async (): Promise<Task[]> => {
    const { items = [] } = JSON.parse((await skein(['task', 'ls', '--format', 'json'])).stdout || '{}') as { items?: Task[] }
    return items.filter(({ observed, desired }) => observed === 'running' && desired === 'running')
  }
  const hostOf = async (name: string) => Number((await running()).find((each) => each.serviceName === name)?.nodeName?.slice(1))
  const serves = async (n: number): Promise<boolean> =>
    (await outcomeOf(servers.start(['curl', '-fsm', '5', '-H', 'Host: site.test', `http://10.77.0.${n}/`]))).code === 0 &&
    (await sql(servers, n, 'select 1')).code === 0
  const untilFullyServing = async (): Promise<void> => {
    for (const n of all) await eventually(`h${n} serves`, () => serves(n))
    await eventually('all tasks run', async () => (await running()).length === 3)
  }
  await untilFullyServing()
  t.match(await sql(servers, 1, 'create table orders (id bigint); create unlogged table clean as select 1'), { code: 0 })
  t.match(await skein(['task', 'exec', 'site_notes.1', '--', 'touch', '/notes/kept']), { code: 0 })
  const dbHost = await hostOf('site_db')

  const acknowledged: string[] = []
  const checkData = async (t: Test): Promise<void> => {
    const stored = new Set((await sql(servers, 1, 'select id from orders')).stdout.split('\n'))
    const lost = acknowledged.filter((id) => !stored.has(id))
    t.strictSame(lost, [], `none of ${acknowledged.length} rows is lost`)
    // Crash recovery empties an unlogged table.
    t.equal((await sql(servers, 1, 'table clean')).stdout, '1\n', 'PostgreSQL has always stopped cleanly')
    const { stdout, stderr } = await skein(['task', 'exec', 'site_notes.1', '--', 'ls', '/notes'])
    t.same({ stdout, stderr }, { stdout: 'kept\n', stderr: '' }, "an image's VOLUME is kept")
    t.equal(await roles(servers), 'h1 manager ready, h2 manager ready, h3 manager ready')
  }
  /**
   * Runs `work` under load, and checks for failed requests and inserts. The server numbered `rebooted` may be unreachable, but
   * must not respond with an HTTP error.
   */
  const step = async (t: Test, name: string, work: () => Promise<unknown>, rebooted = 0): Promise<void> => {
    const { visits, rows, failedInserts } = await underLoad(servers, (rebooted % 3) + 1, () => work().then(untilFullyServing))
    acknowledged.push(...rows)
    const failed = visits.filter(({ server, outcome }) => outcome !== 200 && (server !== rebooted || typeof outcome === 'number'))
    t.ok(visits.length > 0 && rows.length + failedInserts.length > 0, `${name}: ${visits.length} requests, ${rows.length} rows`)
    t.strictSame(failed.slice(0, 5), [], `${name}: no request fails`)
    if (rebooted !== dbHost) t.strictSame(failedInserts.slice(0, 5), [], `${name}: no insert fails`)
  }
  const reboot = async (t: Test, n: number): Promise<void> => {
    const beganMs = Date.now()
    await servers.shutDown(n)
    const seconds = Math.round((Date.now() - beganMs) / 1000)
    await servers.up(n)
    await on(n, 'systemctl is-system-running --wait || true') // a degraded system has booted too
    const journal = await on(n, 'journalctl -b -1 -u skein -o short-precise -n 40')
    t.ok(seconds < 45, `h${n} shuts down in ${seconds} s`, { journal })
    t.match(journal, /the host is shutting down[\s\S]*skein.service: Deactivated successfully/)
  }

  await t.test('they are patched in turn', { timeout }, async (t) => {
    const ids = async () => (await running()).map(({ id }) => id)
    const before = await ids()
    // Docker is down for as long as a package upgrade takes.
    const restart = 'systemctl stop docker.socket docker containerd && sleep 8 && systemctl start docker'
    for (const n of all) await step(t, `restart Docker on h${n}`, () => on(n, restart))
    const node = join(servers.home, 'patched-node')
    copyFileSync(process.execPath, node)
    appendFileSync(node, 'patched')
    await step(t, 'replace Node', async () => t.match(await server(`upgrade -y --node ${node}`), { code: 0 }))
    for (const n of all) t.equal(await on(n, 'tail -c 7 /proc/$(systemctl show --value -p MainPID skein)/exe'), 'patched')
    t.strictSame(await ids(), before, 'restarts of Docker and skein keep every task')

    for (const due = new Set(all); due.size > 0;) {
      // Prefer the server that runs the website, so that its task moves as often as possible.
      const site = await hostOf('site_web')
      const n = due.has(site) ? site : Math.min(...due)
      due.delete(n)
      await step(t, `reboot h${n}`, () => reboot(t, n), n)
    }
    await checkData(t)
  })

  await t.test('they all reboot at once', { timeout }, async (t) => {
    // This also covers an engine that stops its containers itself.
    await on(dbHost, `echo '{"live-restore": false}' >/etc/docker/daemon.json; systemctl reload docker`)
    const { rows } = await underLoad(servers, 1, () => Promise.all(all.map((n) => reboot(t, n))).then(untilFullyServing))
    acknowledged.push(...rows)
    await checkData(t)
  })

  await t.test('data survives when a host shuts down after the quorum is lost, and boots last', { timeout }, async (t) => {
    const last = await hostOf('site_notes')
    const others = all.filter((n) => n !== last)
    await Promise.all(others.map((n) => servers.shutDown(n)))
    await servers.shutDown(last)
    await Promise.all(others.map((n) => servers.up(n)))
    const isDown = async () => new RegExp(`h${last} .*\\bdown\\b`).test((await skein(['node', 'ls'])).stdout)
    await eventually(`h${last} is down`, isDown)
    await servers.up(last)
    await untilFullyServing()
    await checkData(t)
  })
})
