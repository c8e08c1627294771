/**
 * Tests services that start again without their earlier data. A "retired" volume is one that skein keeps for a limited time, so
 * that it can be restored.
 *
 * `runScenario` starts three simulated hosts with a service `db`, and writes a marker file into its storage on `host`. The kind
 * `image` is the image's VOLUME, and `database` is the same with database files. `operation` and `variant` only shape the setup:
 * each test acts by itself. `site.seenOn()` is the host whose running container sees the marker, and `site.holders()` lists the
 * volumes that contain it.
 */
import t from 'tap'
import { runScenario } from './run-scenario.js'
import { markerFile } from './site.js'

const stackOf = (name: string) => ({ name, text: JSON.stringify({ services: { pg: { image: 'registry.test/store:v1' } } }) })

t.test('redeploying a removed service warns about its retired volume, and prints the command that restores it', async (t) => {
  await runScenario(
    { kind: 'database', operation: 'remove', variant: 'plain' },
    async ({ site, cluster: { stacks, services } }) => {
      await services.remove('db', { wait: true })
      await stacks.deploy(stackOf('shop'))
      for (const { host, container } of site.running()) site.write(host, container, [markerFile, 'PG_VERSION'])
      await stacks.remove('shop')
      const { warnings } = await stacks.deploy(stackOf('shop'))
      const reason = warnings.find((each) => each.why.includes('before its removal'))?.why ?? ''
      t.match(reason, /^shop_pg starts without the data that it had before its removal; h\d keeps that until/)
      t.equal(site.seenOn(), undefined)
      await site.terminal.run(/`skein (.*)`/.exec(reason)?.[1] ?? '')
      t.ok(await site.within(30_000, () => site.seenOn()), 'the data is back')
      t.notMatch(JSON.stringify((await stacks.plan(stackOf('blog'))).warnings), 'before its removal')
    },
  )
})

t.test('down and up do not warn about a retired volume at a path that has had a named volume since', async (t) => {
  await runScenario(
    { kind: 'database', operation: 'remove', variant: 'plain' },
    async ({ site, cluster: { stacks, services } }) => {
      await services.remove('db', { wait: true })
      await stacks.deploy(stackOf('shop'))
      for (const { host, container } of site.running()) site.write(host, container, [markerFile, 'PG_VERSION'])
      await stacks.remove('shop')
      const pg = { image: 'registry.test/store:v1', volumes: ['data:/data'] }
      const deploy = async () =>
        JSON.stringify(
          (await stacks.deploy({ name: 'shop', text: JSON.stringify({ services: { pg }, volumes: { data: {} } }) })).warnings,
        )
      t.match(await deploy(), 'before its removal')
      await stacks.remove('shop', { keepHistory: true })
      t.notMatch(await deploy(), 'before its removal')
    },
  )
})

t.test("a plan and a deploy mark the restart of a database in the image's VOLUME", async (t) => {
  await runScenario(
    { kind: 'database', operation: 'remove', variant: 'plain' },
    async ({ site, cluster: { stacks, services } }) => {
      await services.remove('db', { wait: true })
      await stacks.deploy(stackOf('shop'))
      for (const { host, container } of site.running()) site.write(host, container, [markerFile, 'PG_VERSION'])
      await site.sleep(120_000)
      const pg = { image: 'registry.test/store:v1', environment: ['EDITION=2'] }
      const edited = { name: 'shop', text: JSON.stringify({ services: { pg } }) }
      const { restarts } = await stacks.plan(edited)
      t.match(restarts, [{ service: 'shop_pg', volumes: ['/data'] }])
      await stacks.deploy(edited, { confirm: (diff) => t.strictSame(diff.restarts, restarts) })
    },
  )
})

t.test('a move fails if its target dies, and the replica starts elsewhere without the data', async (t) => {
  await runScenario(
    { kind: 'image', operation: 'move', variant: 'plain' },
    async ({ site, host, cluster: { nodes, volumes } }) => {
      const move = async () => (await volumes.transfers()).items[0]
      const drained = nodes.drain(host.name, { moveVolumes: true }).catch(() => undefined)
      while ((await move())?.phase !== 'starting') await site.sleep(10)
      const target = (await move())?.to
      site.hosts.find(({ name }) => name === target)?.cutPower()
      await site.sleep(30_000)
      t.match(await move(), { phase: 'failed', reason: /started without the .* retired on h\d/ })
      t.equal(site.holders().filter((each) => each.host === host).length, 1, 'the source stays')
      await drained
    },
  )
})
