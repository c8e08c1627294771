/**
 * Tests connecting a client to a cluster through ssh tunnels, with failover between servers. A fake `ssh` on the PATH (the
 * stand-in) forwards to a local port, hangs or fails, as `hosts` specifies.
 */
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { connectThroughSsh } from '../../../../lib/frontends/servers/tunnel.js'
import { createPeer } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { eventually } from '../../../support/cluster.js'

const dir = t.testdir()
const sshConfig = join(dir, 'config')
const standIn = fileURLToPath(new URL('ssh-stand-in.js', import.meta.url))
writeFileSync(join(dir, 'ssh'), `#!/bin/sh\nexec '${process.execPath}' '${standIn}' "$@"\n`, { mode: 0o755 })
process.env.PATH = `${dir}:${process.env.PATH}`

const manager = await createPeer({ name: 'm' })
const worker = await createPeer({ name: 'w', join: await manager.invite('worker') })
t.teardown(() => worker.stop().then(() => manager.stop()))
const portOf = ({ address }: { address: string }) => Number(address.split(':')[1])
// The fake ssh forwards 127.0.0.1 to the server's own peer. For any other host name it uses the requested port, here the
// manager's.
const connect = (await manager.access.create({ name: 'laptop', role: 'admin' })).key.replace('@127.0.0.1', '@inner.invalid')
const hosts = {
  h1: portOf(manager),
  h2: portOf(manager),
  worker: portOf(worker),
  silent: 'silent',
  dead: 'ssh: connect to host dead port 22: Connection refused',
  changed: 'WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!\nHost key verification failed.',
  locked: 'me@locked: Permission denied (publickey).',
  strict: 'channel 0: open failed: administratively prohibited: open failed\nstdio forwarding failed',
}
writeFileSync(sshConfig, JSON.stringify(hosts))

/** The process ids of the stand-ins that still run. */
function running(host = ''): readonly number[] {
  const pids = readdirSync(dir).flatMap((name) => (name.startsWith(`config.${host}`) ? Number(name.split('.')[2]) : []))
  return pids.filter((pid) => {
    try {
      return process.kill(pid, 0)
    } catch {
      return false // it has ended
    }
  })
}
t.afterEach(() => eventually('no ssh is left', async () => running().length === 0))

for (const targets of [['silent', 'dead', 'locked', 'h1'], ['worker']])
  t.test(`a client reaches a manager through ${targets}`, async (t) => {
    await using client = await connectThroughSsh({ connect, targets, sshConfig })
    t.match(await client.clusterStatus(), { name: 'm' })
    await eventually('one ssh stays', async () => running().length === 1)
  })

t.test('a watch continues through another server when its tunnel is lost', async (t) => {
  await using client = await connectThroughSsh({ connect, targets: ['h1', 'h2'], sshConfig })
  const keys: string[] = []
  const stopping = new AbortController()
  const { version } = await client.nodes.list()
  const watching = (async () => {
    for await (const change of client.watch({ kinds: ['kv'], since: version, signal: stopping.signal }))
      keys.push(JSON.stringify(change))
  })().catch((error: unknown) => stopping.signal.aborted || t.error(error))
  await manager.kv.put('before', '1')
  await eventually('the first change arrives', async () => keys.join().includes('before'))
  const lost = running('h1').length > 0 ? 'h1' : 'h2'
  writeFileSync(sshConfig, JSON.stringify({ ...hosts, [lost]: 'silent' }))
  for (const pid of running(lost)) process.kill(pid, 'SIGKILL')
  await manager.kv.put('after', '1')
  t.ok(await eventually('the second change arrives', async () => keys.join().includes('after')))
  stopping.abort()
  await watching
  writeFileSync(sshConfig, JSON.stringify(hosts))
})

t.test("each server's failure is named", async (t) => {
  const cases = [
    [['changed'], { code: 'ERR_SKEIN_SERVER', detail: { reason: 'changed-host-key' } }],
    [['strict'], { code: 'ERR_SKEIN_SERVER', message: /AllowTcpForwarding/ }],
    [['locked', 'dead'], { code: 'ERR_SKEIN_UNREACHABLE', message: /locked: it refuses the login.*dead .*Connection refused/ }],
    [['-oProxyCommand=x'], { code: 'ERR_SKEIN_INVALID_OPTION' }],
    [[], { code: 'ERR_SKEIN_INVALID_OPTION' }],
  ] as const
  for (const [targets, error] of cases) await t.rejects(connectThroughSsh({ connect, targets, sshConfig }), error, `${targets}`)
})

t.test('failover survives the EPERM with which macOS refuses to signal a group of zombies', async (t) => {
  const kill = process.kill.bind(process)
  let rejections = 0
  t.capture(process, 'kill', (pid: number, signal?: string | number) => {
    kill(pid, signal)
    if (pid > 0) return true
    rejections++
    throw Object.assign(new Error('kill EPERM'), { code: 'EPERM' })
  })
  await using client = await connectThroughSsh({ connect, targets: ['silent', 'h1'], sshConfig })
  await eventually('the unresponsive ssh is signalled', async () => rejections > 0)
  t.match(await client.clusterStatus(), { name: 'm' })
})

t.test('skein context add stores a key from stdin with its ssh targets, and commands connect through them', async (t) => {
  const ran = async (line: string) => {
    const deps = fakeDeps({ cwd: dir, env: { HOME: dir }, readStdin: async () => Buffer.from(connect) })
    return { code: await run(deps, line), text: deps.out() + deps.err() }
  }
  t.match(await ran('context add ci --ssh-config config'), { code: 2, text: /needs --ssh/ })
  t.match(await ran('context add ci --ssh me@dead --ssh me@h1 --ssh-config config'), { code: 0 })
  t.match(await ran('context ls'), { text: /ci +access key +ssh me@dead,me@h1/ })
  t.match(await ran('node ls --context ci'), { code: 0, text: /m +manager/ })
})
