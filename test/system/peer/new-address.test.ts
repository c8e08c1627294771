/**
 * Tests that managers keep their quorum when their IP addresses change at run time. Each is a process in its own Linux network
 * namespace.
 */
import { execFileSync } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { until } from '../../../bench/raft/cluster.js'
import { connect } from '../../../lib/index.js'
import { Machines } from '../../cluster/chaos/machines.js'
import { type Network, namespaceSkipReason, openNamespaces } from '../../cluster/chaos/network.js'

t.setTimeout(180_000)

t.test(
  'two of three managers get other addresses while they run; the third dies, and they go on',
  { skip: namespaceSkipReason() ?? false },
  async (t) => {
    let network: Network | undefined
    const open = async (): Promise<Network> => {
      network = await openNamespaces(3)
      return { ...network, listen: () => '0.0.0.0:7946' }
    }
    // Three machines, each with a data directory and a network namespace. `startFirst` starts a machine's peer for the first
    // time.
    const machines = await Machines.open(3, open, { peer: {} })
    t.teardown(() => machines.close())
    const [first, ...others] = machines.all
    if (first === undefined || network === undefined) throw new Error('no machines')
    const { invite } = await machines.startFirst(first)
    for (const machine of others) await machines.startFirst(machine, invite)

    /** Connect as the CLI on that machine would. */
    const connectFrom = async (machine: (typeof others)[number]) => {
      const { url } = JSON.parse(await readFile(join(machine.dir, 'control.json'), 'utf8')) as { url: string }
      return await connect(url)
    }
    const allVote = () =>
      until('all three vote', async () => {
        await using cluster = await connectFrom(first)
        const { items } = await cluster.nodes.list({ deadlineMs: 2_000 }).catch(() => ({ items: [] }))
        return items.filter(({ raft }) => raft === 'leader' || raft === 'voter').length === 3
      })
    await allVote()
    const moved = new Map<string, string>()
    for (const { number, name } of others) {
      const old = network.listen(number).replace(/:.*/, '')
      const next = old.replace(/\d+$/, String(20 + number))
      const change = `addr flush dev eth0\naddr add ${next}/24 dev eth0\n`
      const [file, args] = network.command(number, 'ip', ['-batch', '-'])
      execFileSync(file, args, { input: change })
      moved.set(name, `${next}:7946`)
    }
    await until('the node list has the new addresses', async () => {
      await using cluster = await connectFrom(first)
      const { items } = await cluster.nodes.list({ deadlineMs: 2_000 }).catch(() => ({ items: [] }))
      return items.filter(({ name, address }) => moved.get(name) === address).length === others.length
    })
    await until('the members file of the first manager has them too', async () => {
      const members = await readFile(join(first.dir, 'members'))
      return [...moved.values()].every((address) => members.includes(address))
    })
    // A manager may have lost its vote while it was out of reach.
    await allVote()
    await machines.kill(first)
    for (const machine of others) {
      await until(`${machine.name} serves`, async () => {
        await using cluster = await connectFrom(machine)
        return await cluster.kv.put(machine.name, 'x', { deadlineMs: 5_000 }).then(
          () => true,
          () => false,
        )
      })
    }
    t.same(machines.crashes, [])
  },
)
