/**
 * A step of the drill (the chaos test of examples/shop): a second team deploys into its own namespace with an access key. Once
 * any fault is repaired, its quotas and isolation are tested, and the namespace is removed. `BrokenPromise('wall')` reports a
 * breach of namespace isolation.
 *
 * `operator` runs CLI commands: `skein` fails the drill on an unexpected error, `probe` accepts any exit code, `insist` retries
 * until success, and `read` parses JSON. `waitUntil` polls until its callback returns undefined.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { BrokenPromise } from '../transcript.js'
import type { Operator } from './operator.js'

const teamDir = '/srv/team'
const stack = 'services:\n  cache:\n    image: redis:7-alpine\n    command: [redis-server, --save, ""]\n'

export async function hostTenant(operator: Operator): Promise<() => Promise<void>> {
  const name = `team${operator.nextEdit()}`
  const key = await setUpTenant(operator, name)
  return async () => {
    if (key !== undefined) await fillDisk(operator, name, key)
    if (key !== undefined) await probeIsolation(operator, name, key)
    if ((await operator.read('namespace', 'inspect', name)) === undefined) return
    await operator.probe(['stack', 'rm', 'shop', '--namespace', name])
    await operator.insist(['namespace', 'rm', name])
  }
}

/** Resolves with the team's access key, or with undefined if a command failed. The team's stack is also called `shop`. */
async function setUpTenant(operator: Operator, name: string): Promise<string | undefined> {
  if ((await operator.skein(['namespace', 'create', name, '--quota', 'tasks=1'])).code !== 0) return undefined
  const { code, stdout } = await operator.skein(['access', 'create', 'ci', '--role', 'deployer', '--namespace', name])
  if (code !== 0) return undefined
  mkdirSync(operator.desk.pathOf(teamDir), { recursive: true })
  writeFileSync(join(operator.desk.pathOf(teamDir), 'compose.yaml'), stack)
  const options = { env: { SKEIN_CONNECT: stdout.trim() }, cwd: teamDir }
  const deployed = await operator.skein(['stack', 'deploy', '-c', 'compose.yaml', 'shop'], options)
  return deployed.code === 0 ? stdout.trim() : undefined
}

/**
 * The team's task exceeds its volume quota, and then tries to fill its node's disk. The drill's checkers verify that neither
 * affects the shop.
 */
async function fillDisk(operator: Operator, name: string, key: string): Promise<void> {
  const options = { env: { SKEIN_CONNECT: key } }
  const shell = ['task', 'exec', 'shop_cache', '--', 'sh', '-c']
  await operator.insist(['namespace', 'update', name, '--quota', 'volumeBytes=2M'])
  await operator.waitUntil('the quota stops the writer', async () => {
    const { code } = await operator.probe([...shell, 'head -c 1000000 /dev/zero >> /data/uploads'], options)
    const reason = code === 0 ? 'it writes' : (await operator.skein(['task', 'why', 'shop_cache.1'], options)).stdout
    return reason.includes('volumeBytes') ? undefined : reason
  })
  await operator.insist(['namespace', 'update', name, '--quota', 'volumeBytes=none'])
  await awaitTask(operator, key)
  // Leave only 400 MiB free. skein must kill the writer before its loop ends on a full disk, which would exit 0.
  for (const { disk } of operator.site.hosts) disk.leave(400 * 1024 ** 2)
  const { code } = await operator.probe(
    [...shell, 'while head -c 10000000 /dev/zero >> /tmp/uploads; do sleep 0.5; done'],
    options,
  )
  for (const { disk } of operator.site.hosts) disk.freeUpSpace()
  if (code === 0) throw new BrokenPromise('wall', "the team's task has filled its node's disk")
  await operator.waitUntil('the killed task gives its reason', async () => {
    const tasks = JSON.stringify((await operator.read('service', 'ps', 'shop_cache', '--namespace', name)) ?? '')
    return tasks.includes("filling its node's disk") ? undefined : tasks
  })
  await awaitTask(operator, key)
}

function awaitTask(operator: Operator, key: string): Promise<void> {
  return operator.waitUntil("the team's task runs again", async () => {
    const ping = ['task', 'exec', 'shop_cache', '--', 'redis-cli', '-h', 'cache', 'ping']
    const { code, stderr } = await operator.probe(ping, { env: { SKEIN_CONNECT: key } })
    return code === 0 ? undefined : stderr
  })
}

async function probeIsolation(operator: Operator, name: string, key: string): Promise<void> {
  const options = { env: { SKEIN_CONNECT: key } }
  const rejected = async (what: string, ...args: readonly string[]): Promise<void> => {
    if ((await operator.probe(args, options)).code === 0) throw new BrokenPromise('wall', `the team's key could ${what}`)
  }
  const redis = ['task', 'exec', 'shop_cache', '--', 'redis-cli']
  const { stdout: carts } = await operator.insist([...redis, '-h', 'cache', 'dbsize'], options)
  if (carts.trim() !== '0') throw new BrokenPromise('wall', `the team's name "cache" leads to a Redis with ${carts.trim()} keys`)
  await rejected("read the shop's database service", 'service', 'inspect', 'shop_db')
  await rejected('exceed its quota', 'service', 'scale', 'shop_cache=2')
  await operator.insist(['access', 'revoke', 'ci', '--namespace', name])
  await rejected('be used after its revocation', 'service', 'ls')
  const { items = [] } = (await operator.read<{ items: { text: string }[] }>('audit', '--namespace', name)) ?? {}
  for (const action of ['services.create', 'tasks.exec'])
    if (!items.some(({ text }) => text.includes(`key ${name}/ci`) && text.includes(action)))
      throw new BrokenPromise('wall', `the audit trail lacks the team's ${action}`)
}
