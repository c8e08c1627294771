/**
 * Tests deploys that are overtaken by a later write, time out, or follow a failed release with a build. In a "takeover", a
 * renamed service replaces the old one and gets its volume.
 *
 * `onSite(seed, test)` runs three simulated hosts on virtual time. `fileOf` makes the stack `app` from each service's image tag:
 * `bad` crashes, the `db` services share a volume, and `built` needs a build.
 */
import t from 'tap'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { releasesRetained } from '../../../../../lib/model/stacks/release.js'
import { withFence } from '../../../../../lib/protocol/contract/call-options.js'
import { digestOf } from '../../../drill/simulated/engine-store.js'
import { fileOf, onSite } from './site.js'

// `db` is renamed to `db2`. Columns: the new image tag, the database container that runs in the end, and the remaining services.
for (const [version, running, names] of [
  ['v2', 'app_db2:v2', ['app_db2', 'app_web']],
  ['bad', 'app_db:v1', ['app_db', 'app_web']],
] as const)
  t.test(`a takeover that Docker's client overtakes ends with ${running}`, (t) =>
    onSite(1, async (site) => {
      const { stacks, services } = site.client()
      const listed = async () => (await services.list()).items.map(({ name }) => name).sort()
      const slow = { restart_policy: { max_attempts: 1, delay: '5s' } }
      await stacks.deploy(fileOf({ db: 'v1', web: 'v1' }, slow))
      const rename = stacks.deploy(fileOf({ db2: version, web: 'v1' }, slow), { prune: true })
      const ended = t.rejects(rename, { code: 'ERR_SKEIN_VERSION_CONFLICT' })
      await site.until(async () => (await listed()).includes('app_db2'))
      const web = await services.get('app_web')
      const spec = { ...web.spec, labels: { ...web.spec.labels, by: 'docker' } }
      // Marks the write as coming through skein's Docker API socket, which supersedes the running deploy of the stack.
      await services.replace(web.id, spec, web.version, withFence({}, { stack: 'app', kind: 'socket' }))
      await ended
      await site.sleep(35_000)
      t.strictSame([site.running(), await listed()], [[running, 'app_web:v1'], names])
    }),
  )

t.test('a deploy reports a timeout only while it has changed nothing', (t) =>
  onSite(1, async (site) => {
    // A client on which every call of this RPC method times out. `releases.begin` precedes the deploy's first change.
    const failingAt = (slow: string) =>
      site.client((method) => {
        if (method === slow) throw new SkeinError('ERR_SKEIN_TIMEOUT', 'no response', { what: method, timeoutMs: 1 })
      }).stacks
    await t.rejects(failingAt('releases.begin').deploy(fileOf({ web: 'v1' })), { code: 'ERR_SKEIN_TIMEOUT' })
    for (const [version, method] of Object.entries({ v2: 'services.get', v3: 'releases.read' })) {
      await t.rejects(failingAt(method).deploy(fileOf({ web: version }), { deadlineMs: 5_000 }), {
        code: 'ERR_SKEIN_NOT_CONVERGED',
      })
      await site.until(() => site.running().includes(`app_web:${version}`))
    }
  }),
)

t.test('a deploy without a build skips the image that was built for a failed release', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.client()
    const [good, newest] = [site.builtDigest, digestOf('registry.test/built:v1')]
    const digest = async () => (await services.get('app_built')).spec.task.image?.split('@')[1]
    const file = (setting: number, more = {}) => fileOf({ built: 'v1' }, { labels: { setting }, ...more })
    const nowhere = {
      placement: { constraints: ['node.labels.missing==1'] },
      update_config: { 'x-skein-progress-deadline': '2s' },
    }
    await stacks.deploy(file(0))
    site.builtDigest = newest
    await t.rejects(stacks.deploy(file(0, nowhere)), { code: 'ERR_SKEIN_ROLLED_BACK' })
    // The failed release leaves the history meanwhile.
    for (let setting = 1; setting <= releasesRetained + 1; setting++) {
      const { warnings } = await stacks.deploy(file(setting), { build: false })
      t.match(
        warnings.map(({ why }) => why).join(),
        /built for a deploy that was refused or did not succeed; to retry that code, deploy with a build/,
      )
      t.equal(await digest(), good)
    }
    await stacks.deploy(file(0))
    await stacks.deploy(file(1), { build: false })
    t.equal(await digest(), newest, 'a build retries it')
  }),
)
