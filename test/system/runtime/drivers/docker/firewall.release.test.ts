/**
 * Tests containers on hosts whose firewall other programs change: a flush, and native nftables rules that iptables cannot print.
 * Each host is a network namespace with a real Docker engine and its own cluster. A hook is a rule that jumps to a chain of skein.
 */
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { connect } from '../../../../../lib/index.js'
import { type EngineOptions, eventually } from '../../../../support/engine.js'
import { cliOf, containersOf, publish } from '../../../../support/engine-cli.js'
import { addressOf, deploy, enterRoutedLab, server, startHost, whoCommand } from '../../routed/hosts.js'

const lab = await enterRoutedLab('nft')
t.setTimeout(840_000)
const long = { timeout: 400_000 }
/** Covers a periodic check of Docker's rules with its confirmation, and two repairs of skein's own. */
const checkMs = 15_000

// A tenant may not use an engine's local images.
const [registry, shared] = await Promise.all([lab.startRegistry(), lab.sharedEngine()])
const image = `${registry.address}/busybox:1`
await shared.importBusybox(image, { files: { '/www/cgi-bin/who': '#!/bin/sh\necho; echo $(hostname) $REMOTE_ADDR\n' } })
await publish(shared, image)
const guest = (name: string) => server(name, [], { image })

async function start(t: Test, options?: EngineOptions) {
  const host = await startHost('h', undefined, options)
  const cluster = await connect(host.peer.invite!.manager)
  t.teardown(async () => {
    await cluster.stop()
    await Promise.all([host.peer.end('SIGKILL'), host.engine.kill()])
  })
  await cluster.networks.create({ name: 'net' })
  return {
    host,
    cluster,
    async tenant(name: string) {
      await cluster.namespaces.create({ name })
      return cluster.namespace(name)
    },
    skein: cliOf(`${host.engine.dir}/h`),
    reaches: async (from: string, to: string) => /^\S+ [\d.]+$/.test(await host.run(from, whoCommand(to)).catch(() => '')),
    isListed: async () => (await cluster.problems()).items.some(({ detail }) => detail.includes('lost its firewall rules')),
    /** Every rule of a built-in chain that jumps to a chain of skein, with its table. */
    hooks: async () =>
      (await host.sh('nft --stateless list ruleset 2>/dev/null'))
        .split(/^table /m)
        .flatMap((table) =>
          table
            .split('\tchain ')
            .filter((chain) => !chain.startsWith('SKEIN'))
            .flatMap(
              (chain) => chain.match(/jump SKEIN\S+/g)?.map((jump) => [table.split(' ')[1], chain.split(' ')[0], jump]) ?? [],
            ),
        )
        .map((words) => words.join(' '))
        .sort(),
  }
}

t.test('after a flush, neighbours are reached through the proxy, and a restart of Docker is advised', long, async (t) => {
  const { host, cluster, skein, reaches, isListed } = await start(t, { flags: ['--live-restore'] })
  await deploy(cluster, server('web', ['net']), server('db', ['net']))
  const isDirect = async () => (await host.sh('iptables-save')).includes('-A SKEIN_TO-')
  await eventually('connections are direct', isDirect)
  t.match(await skein('doctor --host'), { code: 0 })

  await host.sh('nft flush ruleset; iptables -P FORWARD DROP')
  await eventually('the status names the cause', isListed, 60_000)
  t.same([await reaches('web', 'db'), await isDirect()], [true, false])
  t.equal(await host.sh('iptables -S FORWARD'), '-P FORWARD DROP', 'skein opens nothing in its place')
  t.match((await skein('status')).text, /cannot run containers properly[\s\S]*systemctl\s+restart\s+docker/)
  t.match(await skein('doctor --host'), { code: 1, text: /○ firewall .*Docker has lost .*systemctl restart docker/ })

  await host.engine.kill('SIGTERM')
  await host.engine.start()
  await eventually('the problem is resolved', async () => !(await isListed()), 90_000)
  await eventually('connections are direct again', isDirect)
  t.ok(await reaches('web', 'db'))
  t.match(await skein('doctor --host'), { code: 0 })
})

t.test('on a node without containers, a loss that doctor has found is cleared without doctor', long, async (t) => {
  const { host, skein, isListed } = await start(t)
  await host.sh('nft flush ruleset')
  t.match(await skein('doctor --host'), { code: 1, text: 'Docker has lost' })
  await eventually('the status names the cause', isListed)
  await host.engine.kill('SIGTERM')
  await host.engine.start()
  await sleep(checkMs) // while the engine is down, that hides the warning
  await t.resolves(eventually('the problem is resolved', async () => !(await isListed())))
})

for (const flag of ['--iptables=false', '--firewall-backend=nftables'])
  t.test(`an engine with ${flag} raises no false alarm`, long, async (t) => {
    const hasBackends = Number.parseInt((await shared.docker.version()).Version, 10) >= 29
    if (flag.includes('nftables') && !hasBackends) return void t.pass('this engine has only iptables')
    const { host, cluster, skein, reaches, isListed } = await start(t, { flags: [flag, '--ip-forward=false'] })
    await deploy(cluster, server('web', ['net']), server('db', ['net']))
    t.notMatch((await skein('doctor --host')).text, 'has lost')
    t.same([await reaches('web', 'db'), await isListed()], [true, false])
    if (!flag.includes('nftables')) return
    await host.sh('nft flush ruleset')
    await t.resolves(eventually('a real loss is reported', isListed, 60_000))
  })

const nativeRules = {
  fail: 'iifname vpn0 meta mark set meta mark and 0xff00ffff xor 0x40000',
  'omit a table': 'iifname vpn0 ct state established,related accept',
}
const chains = ['filter INPUT', 'filter FORWARD', 'nat PREROUTING', 'nat POSTROUTING', 'mangle PREROUTING', 'raw PREROUTING']

for (const [effect, rule] of Object.entries(nativeRules))
  t.test(`rules that make iptables-save ${effect} stop no container, and no hook is added twice`, long, async (t) => {
    const { host, cluster, tenant, reaches, isListed, hooks } = await start(t)
    await cluster.networks.create({ name: 'routed', routed: true })
    await deploy(cluster, server('web', ['net', 'routed']), server('db', ['net']))
    const team = await tenant('team')
    await deploy(team, guest('guest'))
    const before = await hooks()
    t.ok(before.some((hook) => hook.startsWith('mangle')) && before.some((hook) => hook.startsWith('raw')))

    // One rule comes before skein's hooks, and one after them.
    const commands = chains.flatMap((chain, at) => `nft ${at % 2 ? 'add' : 'insert'} rule ip ${chain} ${rule}`)
    t.equal(await host.sh(commands.join('; ')), '')
    const foreignRules = async () => (await host.sh('nft --handle list ruleset 2>/dev/null | grep vpn0')).split('\n')
    const foreign = await foreignRules()
    t.equal(foreign.length, chains.length)
    t.notMatch(await host.sh('iptables-save'), '-A FORWARD')
    await deploy(cluster, server('new', ['net', 'routed']))
    await deploy(team, guest('visitor'))
    t.same([await reaches('new', 'db'), await reaches('web', 'new'), await reaches('visitor', 'guest')], [true, true, true])
    const closedPort = `nc -w 2 ${host.engine.machine.address} 2222 </dev/null`
    t.notOk(await reaches('visitor', await addressOf(host, 'db')))
    t.match(await host.run('visitor', closedPort), 'timed out')

    // A new peer and a new proxy know only what they can read.
    await host.peer.end('SIGTERM')
    await host.sh(`kill -KILL $(ls ${host.engine.dir}/h/proxy | grep -oE '^[0-9]+')`)
    await host.up()
    await eventually('names work again', () => reaches('web', 'db'))
    await sleep(checkMs)
    const proxied = before.filter((hook) => !hook.includes('SKEIN_FROM'))
    t.same(await hooks(), proxied, 'only direct connections are given up')
    t.same(await foreignRules(), foreign)
    t.notOk(await isListed(), 'no false alarm')

    await cluster.networks.create({ name: 'late' })
    // By now the routed network's rules have been repaired too.
    await deploy(cluster, server('one', ['late', 'routed']), server('two', ['late']))
    await deploy(await tenant('other'), guest('stranger'))
    t.ok(await reaches('one', 'two'), 'on a new bridge')
    t.match(await host.run('stranger', closedPort), 'timed out', 'a new tenant is isolated')
    const after = await hooks()
    t.same(after, [...new Set(after)])
  })

t.test("a tenant's first container waits until its isolation can be installed", long, async (t) => {
  const [dir, { PATH }] = [lab.dir(), process.env]
  const refusing = `rules=$(cat); case $rules in *'*mangle'*) [ -e ${dir}/repaired ] || exit 1; esac`
  writeFileSync(
    `${dir}/iptables-restore`,
    `#!/bin/sh\n${refusing}\necho "$rules" | PATH=${PATH}:/usr/sbin iptables-restore "$@"\n`,
    { mode: 0o755 },
  )
  process.env.PATH = `${dir}:${PATH}`
  const { host, tenant } = await start(t).finally(() => Object.assign(process.env, { PATH }))
  const team = await tenant('team')
  await team.services.create(guest('guest'))
  await eventually('the task is rejected', async () =>
    JSON.stringify(await team.tasks.list()).includes('isolation cannot be set up'),
  )
  t.same(await containersOf(host.engine, 'guest'), [])
  writeFileSync(`${dir}/repaired`, '')
  await t.resolves(eventually('the container runs', async () => (await containersOf(host.engine, 'guest')).length === 1))
})
