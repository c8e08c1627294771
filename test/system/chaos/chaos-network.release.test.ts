/**
 * Tests the network that the chaos tests use, rather than skein itself. Each peer has a Linux network namespace.
 * `cut([[from, to]])` drops the packets in that direction, and `cut([])` heals the network.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import t from 'tap'
import { Namespace } from '../../cluster/chaos/namespace.js'
import { namespaceSkipReason, openNamespaces } from '../../cluster/chaos/network.js'
import { packetFilterSkipReason } from '../../cluster/chaos/packet-filter.js'

/** The source of an echo server that listens on `host:port`. */
const echo = (address: string): string => {
  const [host, port] = address.split(':')
  return `require('net').createServer((c) => c.pipe(c)).listen(${port}, '${host}', () => console.log('up'))`
}

t.test(
  'a cut loses packets in its direction only, silently, and ends when it is healed',
  { skip: namespaceSkipReason() ?? false },
  async (t) => {
    const network = await openNamespaces(2)
    t.teardown(() => network.close())
    const [file, args] = network.command(0, process.execPath, ['-e', echo(network.listen(0))])
    const server = spawn(file, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    t.teardown(() => server.kill('SIGKILL'))
    await once(createInterface({ input: server.stdout }), 'line')
    const [host = '', port] = network.listen(0).split(':')

    // From the other namespace: exits 0 for an echo, 3 when nothing came for a while.
    const script = `const c=require('net').connect(${port},'${host}',()=>c.write('x'));c.on('data',()=>process.exit(0));c.on('error',()=>process.exit(2));setTimeout(()=>process.exit(3),1500)`
    const echoed = async (): Promise<number> => {
      const [command, args] = network.command(1, process.execPath, ['-e', script])
      const [code] = (await once(spawn(command, args, { stdio: 'inherit' }), 'exit')) as [number]
      return code
    }
    t.equal(await echoed(), 0)
    await network.cut?.([[0, 1]])
    t.equal(await echoed(), 3, 'the answer is lost')
    await network.cut?.([[1, 0]])
    t.equal(await echoed(), 3, 'the request is lost')
    const host0 = connect(Number(port), host)
    host0.write('x')
    await once(host0, 'data')
    t.pass('a cut between peers does not affect the test process')
    host0.destroy()
    await network.cut?.([])
    t.equal(await echoed(), 0, 'healed')
  },
)

t.test(
  'firewall rules that drop what this machine forwards, as Docker loads them, drop nothing between peers',
  { skip: namespaceSkipReason() ?? packetFilterSkipReason() ?? false },
  async (t) => {
    const machine = await Namespace.open()
    t.teardown(() => machine.close())
    const inside = (command: string, args: readonly string[], input = ''): string => {
      const [file, argv] = machine.command(command, args)
      return execFileSync(file, argv, { input, encoding: 'utf8' })
    }
    inside('nft', ['-f', '-'], 'table inet docker {\nchain forward {\ntype filter hook forward priority 0; policy drop;\n}\n}\n')
    // Without br_netfilter, these rules do not apply to bridged traffic, so nothing is dropped anyway.
    inside('sh', ['-c', 'echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables || true'])
    const program = `
      import { spawn } from 'node:child_process'
      import { openNamespaces } from ${JSON.stringify(new URL('../../cluster/chaos/network.js', import.meta.url).href)}
      const network = await openNamespaces(2)
      const [host, port] = network.listen(0).split(':')
      const run = (peer, words) => spawn(...network.command(peer, process.execPath, ['-e', words]), { stdio: ['ignore', 'pipe', 'inherit'] })
      const server = run(0, ${JSON.stringify(`require('net').createServer((c) => c.end('heard')).listen(7946, () => console.log('up'))`)})
      server.stdout.once('data', () => {
        const client = run(1, \`require('net').connect(\${port}, '\${host}').pipe(process.stdout)\`)
        client.stdout.pipe(process.stdout)
        setTimeout(() => client.kill(), 10_000).unref()
        client.once('close', async () => {
          server.kill()
          await network.close()
        })
      })`
    t.equal(inside(process.execPath, ['--input-type=module', '-e', program]), 'heard')
  },
)
