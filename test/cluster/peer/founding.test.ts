/**
 * Tests bootstrapping ("founding") a cluster from identically configured peers. These founders share a pre-generated founding
 * token, wait until `expect` of them have met, and become the initial managers.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { randomBelow, seededRandom } from '../../../lib/base/random.js'
import { systemClock } from '../../../lib/base/system.js'
import { SeedResolver } from '../../../lib/control/client/connection/seeds.js'
import { connect, createPeer, makeFoundingToken, type Peer, type PeerOptions } from '../../../lib/index.js'
import { tcpTriage } from '../../../lib/overlay/swim/index.js'
import { Bootstrap, type FoundingToken } from '../../../lib/peer/founding/bootstrap.js'
import { makeKeyPair, parseJoinString } from '../../../lib/protocol/security/index.js'
import { eventually, freshDir, startPeer } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'

t.setTimeout(600_000)
t.jobs = 2

function joinString(ports: readonly number[], token = makeFoundingToken()): string {
  return `skein://${token}@${ports.map((port) => `127.0.0.1:${port}`).join(',')}`
}

async function managersOf(peer: Peer): Promise<readonly string[]> {
  const { items } = await peer.nodes.list()
  return items.filter(({ role }) => role === 'manager').map(({ id }) => id)
}

t.test('three identical peers bootstrap one cluster, and all become voters', { timeout: 180_000 }, async (t) => {
  const ports = await freePorts(3)
  const join = joinString(ports)
  const peers = await Promise.all(
    ports.map((port) => startPeer(t, { join, expect: 3, listen: `127.0.0.1:${port}`, dir: freshDir(t) })),
  )
  t.equal(new Set(peers.map((peer) => peer.status().cluster)).size, 1)
  const [first] = peers as [Peer]
  t.strictSame([...(await managersOf(first))].sort(), peers.map(({ id }) => id).sort())
  await eventually('three voters', async () => first.status().quorum.voters === 3)
  const { version } = await first.kv.put('a', Buffer.from('1')).then((version) => ({ version }))
  t.ok(version > 0)

  t.test('the same join string admits more peers, with and without expect', async (t) => {
    const more = await startPeer(t, { join, expect: 3, dir: freshDir(t) })
    t.equal(more.role, 'manager')
    t.equal(more.status().cluster, first.status().cluster)
    const plain = await startPeer(t, { join, dir: freshDir(t) })
    t.equal(plain.status().cluster, first.status().cluster)
  })

  t.test('a founding token gives a client operator rights, and stops working after a rotation', async (t) => {
    await using client = await connect(join)
    await client.nodes.list()
    await client.tokens.rotate('manager')
    const rejection = { code: 'ERR_SKEIN_BAD_JOIN_SECRET', detail: { part: 'revoked' } }
    await t.rejects(createPeer({ join, expect: 3 }), rejection)
    await t.rejects(connect(join), rejection)
  })
})

t.test(
  'two of three founders wait and report the missing peer, and the third completes the cluster',
  { timeout: 180_000 },
  async (t) => {
    const ports = await freePorts(3)
    const join = joinString(ports)
    const messages: string[] = []
    const logger = {
      debug: () => undefined,
      info: () => undefined,
      warn: (_: object, msg: string) => void messages.push(msg),
      error: () => undefined,
    }
    const start = (at: number): Promise<Peer> =>
      startPeer(t, { join, expect: 3, listen: `127.0.0.1:${ports[at]}`, dir: freshDir(t), logger })
    let started = 0
    const two = [start(0), start(1)].map(async (peer) => {
      await peer
      started++
    })
    await eventually('a log line about the missing peer', async () =>
      messages.find((message) => /3 peers have bootstrapped/.test(message)),
    )
    t.equal(started, 0)
    t.ok(
      messages.some((message) => /2 of 3 here/.test(message) && message.includes(`missing: 127.0.0.1:${ports[2]}`)),
      'the line names the peers present and the unreachable address',
    )
    const third = await start(2)
    await Promise.all(two)
    t.equal((await managersOf(third)).length, 3)
  },
)

t.test('a founder restarts with the same options as the same node', { timeout: 180_000 }, async (t) => {
  const ports = await freePorts(2)
  const join = joinString(ports)
  const options = ports.map((port) => ({ join, expect: 2, listen: `127.0.0.1:${port}`, dir: freshDir(t) }))
  const peers = await Promise.all(options.map((each) => startPeer(t, each)))
  const [first, second] = peers as [Peer, Peer]
  await first.kv.put('kept', 'here')
  const { id } = second
  await second.stop()
  await first.stop()
  const again = await Promise.all(options.map((each) => startPeer(t, each)))
  t.equal(again[1]?.id, id)
  t.equal(again[1]?.status().cluster, first.status().cluster)
  // Two voters on a busy machine may lose each other for a moment.
  const retained = await eventually('it reads', async () => again[0]?.kv.get('kept'))
  t.equal(Buffer.from(retained.value).toString(), 'here')
})

t.test('one seed address is enough to discover the other founders', { timeout: 180_000 }, async (t) => {
  const [port = 0] = await freePorts(1)
  const join = joinString([port])
  const options: PeerOptions = { join, expect: 3 }
  const peers = await Promise.all([
    startPeer(t, options),
    startPeer(t, { ...options, listen: `127.0.0.1:${port}` }),
    startPeer(t, options),
  ])
  t.equal(new Set(peers.map((peer) => peer.status().cluster)).size, 1)
  t.equal((await managersOf(peers[0] as Peer)).length, 3)
})

t.test(
  'a founder that only knows its own address joins the existing cluster through a peer that contacts it',
  { timeout: 180_000 },
  async (t) => {
    const [port = 0, taken = 0] = await freePorts(2)
    const token = makeFoundingToken()
    const founder = await startPeer(t, { join: joinString([taken], token), expect: 1, listen: `127.0.0.1:${taken}` })
    const late = createPeer({ join: joinString([port], token), expect: 3, listen: `127.0.0.1:${port}` })
    t.teardown(async () => (await late).stop())

    // A stand-in with the founder's address greets the late peer, as the founder did before founding completed.
    const gone = new AbortController()
    const parsed = parseJoinString(joinString([port], token))
    const self = {
      id: 'zzzzzzzzzzzz',
      name: 'greeter',
      address: `127.0.0.1:${taken}`,
      availability: 'active',
      labels: {},
    } as const
    const greeter = new Bootstrap({
      triage: tcpTriage(systemClock),
      token: parsed.token as FoundingToken,
      expect: 3,
      self: { ...self, publicKey: (await makeKeyPair()).publicKey },
      seeds: new SeedResolver(parsed.addresses, async (host) => [host], systemClock),
      memory: undefined,
      save: async () => undefined,
      clock: systemClock,
      random: seededRandom(1),
      logger: silentLogger,
      signal: gone.signal,
    })
    // `hold()` runs the bootstrap protocol. The greeter may learn from the late peer that the cluster exists before being
    // aborted.
    const greeting = greeter.hold().catch((error: unknown) => t.match(error, { code: 'ERR_SKEIN_ABORTED' }))
    const peer = await late
    gone.abort()
    await greeting
    t.equal(peer.status().cluster, founder.status().cluster)
    t.equal((await managersOf(peer)).length, 2)
  },
)

t.test(
  'founders with different tokens do not meet, and two that expect different counts both stop with a remedy',
  { timeout: 180_000 },
  async (t) => {
    const ports = await freePorts(2)
    const token = makeFoundingToken()
    const giveUp = new AbortController()
    t.teardown(() => giveUp.abort())
    const common = { signal: giveUp.signal }
    const foreign = createPeer({ ...common, join: joinString(ports), expect: 2 })
    const gaveUp = t.rejects(foreign, { code: 'ERR_SKEIN_ABORTED' }, 'a peer with another token keeps waiting')
    const rejection = {
      code: 'ERR_SKEIN_INVALID_OPTION',
      detail: { option: 'expect' },
      message: /give all initial managers the same number/,
    }
    await Promise.all([
      t.rejects(createPeer({ ...common, join: joinString(ports, token), expect: 2, listen: `127.0.0.1:${ports[0]}` }), rejection),
      t.rejects(createPeer({ ...common, join: joinString(ports, token), expect: 3, listen: `127.0.0.1:${ports[1]}` }), rejection),
    ])
    giveUp.abort()
    await gaveUp
  },
)

t.test(
  'a peer that expects a different count does not block the bootstrap, and joins afterwards',
  { timeout: 180_000 },
  async (t) => {
    const ports = await freePorts(3)
    const join = joinString(ports)
    const start = (at: number, expect: number): Promise<Peer> => startPeer(t, { join, expect, listen: `127.0.0.1:${ports[at]}` })
    const peers = await Promise.all([start(0, 2), start(1, 3), start(2, 2)])
    t.equal(new Set(peers.map((peer) => peer.status().cluster)).size, 1)
  },
)

t.test(
  'two founders with the same name do not found a cluster, and the error asks for distinct names',
  { timeout: 180_000 },
  async (t) => {
    const ports = await freePorts(2)
    const join = joinString(ports)
    const listen = (at: number): string => `127.0.0.1:${ports[at]}`
    const giveUp = new AbortController()
    t.teardown(() => giveUp.abort())
    const dirs = [freshDir(t), freshDir(t)]
    const start = (at: number, name = 'web', signal?: AbortSignal): Promise<Peer> =>
      startPeer(t, { dir: dirs[at] as string, join, expect: 2, name, listen: listen(at), ...(signal && { signal }) })
    const rejection = {
      code: 'ERR_SKEIN_ALREADY_EXISTS',
      detail: { kind: 'node', name: 'web' },
      message: /give each its own name/,
    }
    const both = [start(0, 'web', giveUp.signal), start(1, 'web', giveUp.signal)]
    await t.rejects(Promise.race(both), rejection)
    giveUp.abort()
    const ends = await Promise.allSettled(both)
    t.same(
      ends.map(({ status }) => status),
      ['rejected', 'rejected'],
      'neither bootstrapped a cluster alone',
    )
    const names = (await Promise.all([start(0), start(1, 'web2')])).map(({ name }) => name)
    t.same(names, ['web', 'web2'], 'with distinct names, both start on the same directories')
  },
)

t.test('an ordinary token with expect joins; expect without join is refused', { timeout: 180_000 }, async (t) => {
  const first = await startPeer(t, {})
  const worker = await startPeer(t, { join: await first.invite('worker'), expect: 3 })
  t.equal(worker.role, 'worker')
  await t.rejects(createPeer({ expect: 3 }), { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'expect' } })
})

/** Determines which process is killed, and when. */
const seed = Number(process.env.SKEIN_FOUNDING_SEED ?? 1)
const cli = fileURLToPath(new URL('../../../npm/cli.js', import.meta.url))

t.test('processes killed at random moments of the bootstrap restart into one cluster', { timeout: 180_000 }, async (t) => {
  t.comment(`SKEIN_FOUNDING_SEED=${seed}`)
  const random = seededRandom(seed)
  for (let round = 0; round < 2; round++) {
    const ports = await freePorts(3)
    const join = joinString(ports)
    const dirs = ports.map(() => freshDir(t))
    const start = (at: number) => {
      const dir = dirs[at] as string
      const child = spawn(
        process.execPath,
        [cli, 'up', '--dir', dir, '--listen', `127.0.0.1:${ports[at]}`, '--expect', '3', '--format', 'json'],
        {
          env: { ...process.env, SKEIN_JOIN: join },
          stdio: ['ignore', 'pipe', 'inherit'],
        },
      )
      t.teardown(() => child.kill('SIGKILL'))
      let text = ''
      child.stdout.on('data', (chunk: Buffer) => {
        text += chunk.toString()
      })
      return {
        child,
        ready: () => (text.includes('\n') ? (JSON.parse(text.slice(0, text.indexOf('\n'))) as { cluster: string }) : undefined),
      }
    }
    let processes = ports.map((_, at) => start(at))
    for (let kill = 0; kill < 5; kill++) {
      await new Promise((resolve) => setTimeout(resolve, 150 + random() * 700)) // the moment that is tested
      const at = randomBelow(random, 3)
      const victim = processes[at]?.child
      victim?.kill('SIGKILL')
      await (victim?.exitCode === null && victim.signalCode === null ? once(victim, 'exit') : undefined)
      processes = processes.map((each, other) => (other === at ? start(at) : each))
    }
    const clusters = await Promise.all(
      processes.map(({ ready }, at) => eventually(`process ${at} is ready`, async () => ready())),
    )
    t.equal(new Set(clusters.map(({ cluster }) => cluster)).size, 1, `round ${round} of seed ${seed}: one cluster`)
    await Promise.all(
      processes.map(async ({ child }) => {
        child.kill('SIGKILL')
        if (child.exitCode === null && child.signalCode === null) await once(child, 'exit')
      }),
    )
  }
})
