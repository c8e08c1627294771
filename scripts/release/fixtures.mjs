// Writes and opens the fixtures of a feature level. For a path such as test/data/format-10, they are that manager's directory,
// format-10.backup, format-10.off-site, and format-10.json, which lists calls and what each must return in all later releases.
// The release command copies this file into a project, where `skein` is the packed build. In the checkout it is dist/npm.
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { createPeer, restoreBackup, restoreRun, writeBackup } from 'skein'
import { createQueue, RetryLaterError } from 'skein/queue'

const passphrase = 'the passphrase of a fixture'
const offSiteOf = (path) => ({ url: pathToFileURL(`${path}.off-site`).href, passphrase })

/**
 * Each function stores what its feature level added, and returns facts as `[method, arguments, part of the result]`. A fixture
 * has the data of all levels up to its own. Leave no task running, because each test that opens the fixture would start it.
 */
const dataOfLevel = {
  async 9(peer) {
    await peer.kv.put('app/key', 'value äöü')
    await peer.secrets.create({ name: 'db-password', data: 'hunter2' })
    await peer.namespaces.create({ name: 'team', quota: { routedNetworks: 2 } })
    await peer.networks.create({ name: 'members', routed: true })
    return [
      ['kv.getText', ['app/key'], 'value äöü'],
      ['secrets.matches', ['db-password', 'hunter2'], true],
      ['namespaces.get', ['team'], { quota: { routedNetworks: 2 } }],
    ]
  },
  async 10(peer) {
    await peer.networks.setMtu('members', 1_300)
    const text = 'services: { web: { command: sleep 1000, deploy: { replicas: 0 } } }'
    await peer.stacks.deploy({ name: 'shop', text }, { message: 'the first release' })
    const { version } = await peer.services.get('shop_web')
    await peer.services.wait([await peer.services.restart('shop_web', { ifVersion: version })])

    // The failed task records its working directory, and the second release awaits the service that the first has left failing.
    const crash = "crash: { command: 'false', deploy: { restart_policy: { condition: none } } }"
    const half = (seconds) => `services: { ${crash}, idle: { command: sleep ${seconds}, deploy: { replicas: 0 } } }`
    await assert.rejects(peer.stacks.deploy({ name: 'half', text: half(1) }), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
    await peer.stacks.deploy({ name: 'half', text: half(2) }, { services: ['idle'] })
    // The log records this hook on the peer's lease.
    peer.onStop(() => {})

    const mail = createQueue(peer, 'mail')
    const worker = mail.work(() => Promise.reject(new RetryLaterError({ delayMs: 365 * 86_400_000 })))
    await mail.add('hello', { id: 'postponed' })
    while ((await peer.queues.job('mail', 'postponed')).state !== 'delayed') await sleep(50)
    await worker.stop()
    return [
      ['networks.get', ['members'], { routed: true, routing: { mtu: 1_300 } }],
      ['stacks.history', ['shop'], { items: [{ message: 'the first release' }] }],
      ['services.get', ['shop_web'], { rollout: { restartOf: 1 } }],
      ['stacks.history', ['half'], { items: [{ outcome: 'succeeded' }, { outcome: 'failed' }] }],
      // Its state changes when the delay ends, so only its counters are facts.
      ['queues.job', ['mail', 'postponed'], { attempts: 1, errors: [] }],
    ]
  },
  // It stores no new kind of data so far.
  11: async () => [],
}

export async function writeFixtures(path, level) {
  if (!(level in dataOfLevel)) throw new Error(`add what feature level ${level} stores to scripts/release/fixtures.mjs`)
  const facts = []
  await withPeer(path, { name: 'm1' }, async (peer) => {
    while ((await peer.clusterStatus()).level < level) await sleep(50)
    for (const store of Object.values(dataOfLevel)) facts.push(...(await store(peer)))
    await writeBackup(`${path}.backup`, peer.backup({ passphrase }))
    mkdirSync(`${path}.off-site`)
    await peer.backups.run(offSiteOf(path))
  })
  // The peer's .gitignore would keep the fixture out of the commit, and `tasks` names processes of this machine.
  for (const name of ['.gitignore', 'tasks']) rmSync(join(path, name), { recursive: true, force: true })
  writeFileSync(`${path}.json`, `${JSON.stringify({ passphrase, facts }, null, 2)}\n`)
}

/** Starts a manager from each of the three fixtures, and rejects unless all facts hold. It changes none of the files. */
export async function openFixtures(path) {
  const { passphrase, facts } = JSON.parse(readFileSync(`${path}.json`, 'utf8'))
  const sources = {
    directory: (dir) => cpSync(path, dir, { recursive: true }),
    'backup file': (dir) => restoreBackup(`${path}.backup`, { dir, passphrase }),
    'off-site backup': (dir) => restoreRun({ ...offSiteOf(path), passphrase, dir }),
  }
  for (const [source, restore] of Object.entries(sources)) {
    const scratch = mkdtempSync(join(tmpdir(), 'format-'))
    try {
      await restore(join(scratch, 'm1'))
      await withPeer(join(scratch, 'm1'), {}, async (peer) => {
        for (const [method, args, expected] of facts) {
          const [resource, name] = method.split('.')
          const result = partOf(await peer[resource][name](...args), expected)
          assert.deepEqual(result, expected, `${method} of the ${source} returned ${JSON.stringify(result)}`)
        }
      })
    } finally {
      rmSync(scratch, { recursive: true })
    }
  }
}

async function withPeer(dir, options, use) {
  const peer = await createPeer({ dir, ...options })
  await use(peer).finally(() => peer.stop())
}

/** Keeps only the properties that `shape` has, because later releases add others. */
function partOf(value, shape) {
  if (typeof shape !== 'object' || shape === null) return value
  if (Array.isArray(shape)) return value?.map((item, at) => partOf(item, shape[at]))
  return Object.fromEntries(Object.keys(shape).map((key) => [key, partOf(value?.[key], shape[key])]))
}
