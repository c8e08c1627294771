/** Tests examples/raft-kv, an HTTP key-value store built on `skein/raft`, as three real processes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { eventually, freshDir, type Teardown } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'

// Compiled to dist/test/repo/examples/.
const serverFile = fileURLToPath(new URL('../../../../examples/raft-kv/server.mjs', import.meta.url))

interface Member {
  readonly url: string
  readonly dir: string
  readonly start: () => void
  readonly kill: () => Promise<void>
}

t.test('three skein/raft processes replicate writes and continue after the leader is killed', async (t) => {
  const members = await startThree(t, serverFile)
  const [one, two, three] = members as [Member, Member, Member]

  // Two members can commit a write before the third listens.
  for (const member of members) await eventually('the member reads', async () => (await get(member, 'nothing')).status === 404)
  const first = await eventually('a write is taken', () => ok(put(one, 'colour', 'blue')))
  const read = await ok(get(two, 'colour'))
  t.equal(await read.text(), 'blue', 'a follower or the leader, each reads what was written')
  t.equal(read.headers.get('etag'), first.headers.get('etag'))
  t.equal((await get(three, 'nothing')).status, 404)

  const version = first.headers.get('etag') ?? ''
  t.equal((await put(three, 'colour', 'red', version)).status, 204, 'compare-and-set with the right version')
  t.equal((await put(one, 'colour', 'green', version)).status, 412, 'and with an old one')
  t.equal((await put(one, 'colour', 'green', '0')).status, 412, 'and as if the key were new')
  t.equal((await put(one, 'new', 'x', '0')).status, 204)

  const leader = await eventually('somebody leads', () => leaderOf(members))
  await leader.kill()
  const [left, other] = members.filter((member) => member !== leader) as [Member, Member]
  t.equal(await (await eventually('an answer without the leader', () => ok(get(left, 'colour')))).text(), 'red')
  await eventually('a write without it', () => ok(put(left, 'colour', 'white')))
  t.equal(await (await ok(get(other, 'colour'))).text(), 'white')

  leader.start()
  const caughtUp = await eventually('the killed one is back', () => ok(get(leader, 'colour')))
  t.equal(await caughtUp.text(), 'white', 'and knows what was written while it was away')

  await left.kill()
  await other.kill()
  t.equal(
    (await eventually('a refusal', () => rejected(put(leader, 'colour', 'black')))).status > 500,
    true,
    'without a quorum, writes fail',
  )
  t.equal((await get(leader, 'colour')).status, 503, 'without a quorum, reads fail')
})

t.test('the example has at most sixty lines of code', async (t) => {
  const code = readFileSync(serverFile, 'utf8')
    .split('\n')
    .filter((line) => !/^\s*(\/\/.*)?$/.test(line))
  t.ok(code.length <= 60, `${code.length} lines`)
})

t.test('a member that was away for long is sent a snapshot, over the transport of the example', async (t) => {
  // The same program, but it compacts its log after a few entries. The copy is inside the package, so that imports of `skein`
  // resolve.
  const folder = fileURLToPath(new URL('../../../example-raft-kv', import.meta.url))
  mkdirSync(folder, { recursive: true })
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const patched = `${folder}/server.mjs`
  const code = readFileSync(serverFile, 'utf8').replace(
    "clusterId: 'kv',",
    "clusterId: 'kv', snapshotEveryEntries: 20, trailingEntries: 5,",
  )
  t.match(code, 'snapshotEveryEntries')
  writeFileSync(patched, code)
  const members = await startThree(t, patched)
  const [one, two, three] = members as [Member, Member, Member]
  await eventually('a write is taken', () => ok(put(one, 'before', 'x')))
  await three.kill()
  for (let n = 0; n < 100; n++) await eventually(`write ${n}`, () => ok(put(two, `k${n}`, `${n}`)))
  three.start()
  for (const n of [0, 99]) {
    t.equal(await (await eventually('it is back', () => ok(get(three, `k${n}`)))).text(), `${n}`)
  }
  t.ok(readdirSync(`${three.dir}/snapshots`).length > 0, 'what it missed came as a snapshot')
})

/** Three members of a fresh group as processes; they are killed after the test. */
async function startThree(t: Teardown, file: string): Promise<readonly Member[]> {
  const dir = freshDir(t)
  const ports = await freePorts(3)
  const urls = ports.map((port) => `http://127.0.0.1:${port}`)
  return urls.map((url, at): Member => {
    const own = `${dir}/${at + 1}`
    const args = [file, own, String(at + 1), ...urls.map((each, other) => `${other + 1}=${each}`)]
    let child: ChildProcess | undefined
    const kill = async (): Promise<void> => {
      if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
      const gone = once(child, 'exit')
      child.kill('SIGKILL')
      await gone
    }
    const start = (): void => {
      child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] })
    }
    t.teardown(kill)
    start()
    return { url, dir: own, start, kill }
  })
}

async function put({ url }: Member, key: string, body: string, version?: string): Promise<Response> {
  return await fetch(`${url}/keys/${key}`, { method: 'PUT', body, headers: version === undefined ? {} : { 'if-match': version } })
}

async function get({ url }: Member, key: string): Promise<Response> {
  return await fetch(`${url}/keys/${key}`)
}

async function ok(pending: Promise<Response>): Promise<Response> {
  const response = await pending
  if (response.ok) return response
  throw new Error(`${response.status}: ${await response.text()}`)
}

/** Resolves to an error response. A broken connection does not count as a response. */
async function rejected(pending: Promise<Response>): Promise<Response> {
  const response = await pending
  if (response.status >= 500) return response
  throw new Error(`${response.status}`)
}

/** Finds the member that accepts a write without redirecting. */
async function leaderOf(members: readonly Member[]): Promise<Member> {
  for (const member of members) {
    const response = await fetch(`${member.url}/keys/probe`, { method: 'PUT', body: 'x', redirect: 'manual' })
    if (response.status === 204) return member
  }
  throw new Error('nobody leads')
}
