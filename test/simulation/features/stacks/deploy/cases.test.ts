/**
 * Tests specific races between deploys and removals of one stack. The one that began last wins, and "overtakes" the others. The
 * tests pause a client before one RPC: a deploy takes its place in the order (`releases.enter`), builds (`builds.read`), claims
 * the stack (`releases.begin`), passes its changes to the leader (`releases.submit`) and ends (`releases.leave`).
 *
 * `onSite(seed, test)` runs three simulated hosts on virtual time, and `site.running()` lists their containers. `fileOf` makes
 * the stack `app` from each service's image tag: `bad` crashes, the `db` services share a volume, and `built` needs a build.
 * `site.client(hook)` calls the hook before each RPC.
 */
import { rejects } from 'node:assert'
import t from 'tap'
import type { UnaryMethod } from '../../../../../lib/protocol/contract/control.js'
import type { Stacks } from '../../../../../lib/protocol/contract/stacks.js'
import { type DeploySite, fileOf, onSite } from './site.js'

const prune = { prune: true }

/** Starts a deploy that prunes, and resolves when it is about to make the call. The returned function lets it finish. */
function deployPausedAt(site: DeploySite, at: UnaryMethod, file: ReturnType<typeof fileOf>) {
  return pausedAt(site, at, (stacks) => stacks.deploy(file, prune))
}

async function pausedAt<T>(site: DeploySite, at: UnaryMethod, run: (stacks: Stacks) => Promise<T>) {
  const [reached, go] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const { stacks } = site.client(async (method) => {
    if (method !== at) return
    reached.resolve()
    await go.promise
  })
  const ended = run(stacks)
  await Promise.race([reached.promise, ended])
  return () => {
    go.resolve()
    return ended
  }
}

const failing = (at: UnaryMethod, error: Error) => (method: UnaryMethod) => method === at && Promise.reject(error)

t.test('a deploy that is still building is overtaken by a later deploy (even an unchanged one) or a removal', (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.client()
    // Columns: what happens during the build, the error of the overtaken deploy, and the containers that then run.
    const cases = [
      [() => stacks.remove('app'), /overtaken by \w.* was removed/, []],
      [() => stacks.deploy(fileOf({ web: 'v1' })), /overtaken by \w.* as release 1/, ['app_web:v1']],
      [() => stacks.deploy(fileOf({ web: 'v1' })), /overtaken by \w.* without changes/, ['app_web:v1']],
      [() => stacks.deploy(fileOf({ web: 'v2' })), /overtaken by \w.* as release 2/, ['app_web:v2']],
      [() => stacks.remove('app'), /overtaken by \w.* was removed/, []],
    ] as const
    for (const [later, message, running] of cases) {
      const finish = await deployPausedAt(site, 'builds.read', fileOf({ built: 'v0' }))
      await later()
      await rejects(finish(), { code: 'ERR_SKEIN_VERSION_CONFLICT', message })
      t.strictSame(site.running(), running)
    }
  }),
)

t.test('a later deploy that fails before its first write overtakes nobody', (t) =>
  onSite(2, async (site) => {
    await site.client().stacks.deploy(fileOf({ web: 'v0', mailer: 'v0' }))
    const first = site.client().stacks.deploy(fileOf({ web: 'v1' }), prune)
    await site.until(() => site.running().includes('app_web:v1'))
    await rejects(site.client(failing('releases.submit', new Error('refused'))).stacks.deploy(fileOf({ web: 'v2' })), /refused/)
    t.match(await first, { removed: ['app_mailer'], release: 4 })
    t.match((await site.client().stacks.history('app')).items, [{ outcome: 'succeeded' }, { outcome: 'failed' }, { number: 1 }])
  }),
)

t.test('concurrent identical deploys all succeed', (t) =>
  onSite(3, async (site) => {
    const file = fileOf({ web: 'v1', db: 'v1' })
    const finish = await deployPausedAt(site, 'releases.begin', file)
    await Promise.all([1, 2].map(() => site.client().stacks.deploy(file, prune)))
    await finish()
    t.strictSame(site.running(), ['app_db:v1', 'app_web:v1'])
  }),
)

t.test('an overtaken deploy with equal files fails with the later deploy', (t) =>
  onSite(6, async (site) => {
    const { stacks } = site.client()
    await stacks.deploy(fileOf({ web: 'v0' }))
    for (const afterMs of [0, 300, 700, 5_000]) {
      const finish = await deployPausedAt(site, 'services.list', fileOf({ web: 'bad' }))
      await stacks.deploy(fileOf({ web: 'bad' }), { wait: false })
      await site.sleep(afterMs)
      await t.rejects(finish(), { code: /ROLLED_BACK|VERSION_CONFLICT/ })
    }
  }),
)

t.test('a removal deletes what an earlier deploy has just written, and nothing of a later deploy', (t) =>
  onSite(7, async (site) => {
    const { stacks } = site.client()
    const remove = (own: Stacks) => own.remove('app')
    await stacks.deploy(fileOf({ web: 'v0' }))
    for (const web of ['v0', 'v1']) {
      const finish = await pausedAt(site, 'services.remove', remove)
      await stacks.deploy(fileOf({ web }), prune)
      await rejects(finish(), /this removal was overtaken by \w/)
      t.strictSame(site.running(), [`app_web:${web}`])
    }
    const removal = await pausedAt(site, 'services.remove', remove)
    const later = await deployPausedAt(site, 'releases.leave', fileOf({ web: 'v1' }))
    await removal()
    t.match(await later(), { created: ['app_web'] })
    const last = await pausedAt(site, 'releases.forget', remove)
    await stacks.deploy(fileOf({ web: 'v1', mailer: 'v1' }))
    await last()
    t.strictSame(site.running(), [])
  }),
)

t.test('a renamed service’s capacity is reserved for its successor and for a rollback, but not for ever', (t) =>
  onSite(4, async (site) => {
    const { stacks } = site.client()
    const resources = { reservations: { memory: '3G' } }
    const large = (versions: Record<string, string>) => fileOf(versions, { resources })
    const own = () => site.running().filter((each) => each.startsWith('app_'))
    await stacks.deploy(large({ db: 'v0' }))
    const task = { image: 'registry.test/other:v0', resources: { reserve: { memoryBytes: 2 ** 31 + 1 } } }
    await site.admin.services.create({ name: 'other', mode: { replicas: 3 }, task })
    await stacks.deploy(large({ db1: 'v1' }), prune)
    t.strictSame(own(), ['app_db1:v1'])
    await rejects(stacks.deploy(large({ db2: 'bad' }), prune))
    await site.until(() => own().join() === 'app_db1:v1')
    // No node suits the successor, and the client dies after its submission, so the old service stays stopped.
    const stall = async () => {
      const file = fileOf({ db3: 'v3' }, { resources, placement: { constraints: ['node.labels.missing == true'] } })
      await pausedAt(site, 'releases.read', (dying) => dying.deploy(file, { ...prune, deadlineMs: 3_600_000 }))
      await site.until(() => own().length === 0)
    }
    await stall()
    await stacks.deploy(large({ db1: 'v1' }), prune)
    t.strictSame(own(), ['app_db1:v1'], 'the next deploy starts what an unfinished one has stopped')
    await stall()
    // The reservation expires, and the third replica of `other` takes the capacity.
    await site.until(() => site.running().length === 3, 330_000)
    t.strictSame(own(), [])
  }),
)

t.test('a purge deletes data, and goes on under the next leader', (t) =>
  onSite(5, async (site) => {
    const { namespaces } = site.admin
    await site.client().stacks.deploy(fileOf({ db: 'v0' }))
    const task = { image: 'registry.test/all:v0', mounts: [{ type: 'volume', source: 'each', target: '/data' }] } as const
    await site.client().services.create({ name: 'all', mode: 'global', task }, { wait: true })
    const contents = await namespaces.remove('team', { purge: true, wait: false })
    t.strictSame(contents.find(({ sort }) => sort === 'volumes')?.names, ['app_data', 'each'])
    const { leader } = site
    const repair = site.cutCable(leader?.name ?? 'h1')
    await site.until(() => site.leader !== leader && site.leader !== undefined)
    repair()
    await site.until(async () => (await namespaces.list()).items.length === 1)
    t.strictSame([site.running(), site.hosts.flatMap(({ engine }) => [...engine.data.keys()])], [[], []])
  }),
)

t.test('a confirmed prune removes no service that its plan did not show', (t) =>
  onSite(8, async (site) => {
    const earlier = await deployPausedAt(site, 'releases.begin', fileOf({ mailer: 'v1' }))
    const confirmed = await pausedAt(site, 'builds.read', (stacks) =>
      stacks.deploy(fileOf({ built: 'v1' }), { ...prune, confirm: () => true }),
    )
    await earlier()
    await rejects(confirmed(), { code: 'ERR_SKEIN_VERSION_CONFLICT', message: /has changed since the plan/ })
    t.strictSame(site.running(), ['app_mailer:v1'])
  }),
)

t.test('the last deploy also wins if its claim on the stack expires before its first write', (t) =>
  onSite(14, async (site) => {
    await site.client().stacks.deploy(fileOf({ web: 'v0' }))
    const earlier = await deployPausedAt(site, 'services.list', fileOf({ web: 'earlier' }))
    const last = await deployPausedAt(site, 'releases.submit', fileOf({ web: 'last' }))
    await earlier()
    await last()
    t.strictSame(site.running(), ['app_web:last'])
  }),
)
