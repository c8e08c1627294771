/**
 * Tests that a deploy without a build leaves a rollback in place. `onSite(seed, test)` runs three simulated hosts on virtual time.
 * Their registry resolves each tag to one digest, so a test builds that digest last, as a real build moves the tag.
 */
import t from 'tap'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { releasesRetained } from '../../../../../lib/model/stacks/release.js'
import { digestOf } from '../../../drill/simulated/engine-store.js'
import { type DeploySite, onSite } from './site.js'

const tag = 'registry.test/built:v1'
const [good, undone] = [digestOf('good'), digestOf(tag)]
const noBuild = { build: false }
const waiting = { wait: true }

/** `web` builds the image, and the other services share it. */
function fileOf(setting: number, { image = tag, others = ['worker'] } = {}) {
  const common = { image, environment: { setting }, deploy: { update_config: { monitor: '1s' } } }
  const services = { web: { ...common, build: '.' }, ...Object.fromEntries(others.map((name) => [name, common])) }
  return { name: 'app', text: JSON.stringify({ services }), files: { Dockerfile: 'FROM scratch' } }
}

/** Deploys two builds, the first of them under `firstTag`. */
async function setUp(site: DeploySite, firstTag = tag) {
  const { stacks, services } = site.client()
  site.builtDigest = good
  await stacks.deploy(fileOf(0, { image: firstTag }))
  site.builtDigest = undone
  await stacks.deploy(fileOf(0))
  const digests = async () =>
    (await services.list()).items.toSorted((a, b) => (a.name < b.name ? -1 : 1)).map(({ spec }) => spec.task.image?.split('@')[1])
  return { stacks, services, digests }
}

const textOf = ({ warnings }: { readonly warnings: readonly { readonly why: string }[] }) => warnings.map(({ why }) => why).join()

t.test("a stack's rollback outlasts its history, until a deploy builds", (t) =>
  onSite(1, async (site) => {
    const { stacks, services, digests } = await setUp(site)
    await stacks.rollback('app')
    const warning = /app_web keeps .*release 2 .*was rolled back; .*omit --no-build/
    t.match(textOf(await stacks.plan(fileOf(1), noBuild)), warning)
    for (let setting = 1; setting <= releasesRetained + 1; setting++) {
      t.match(textOf(await stacks.deploy(fileOf(setting), noBuild)), warning)
      t.strictSame([await digests(), (await services.get('app_web')).spec.task.env], [[good, good], { setting: `${setting}` }])
    }
    await stacks.deploy(fileOf(1, { others: ['worker', 'cron'] }), noBuild)
    t.strictSame(await digests(), [good, good, good], 'a new service runs the same code')
    await stacks.deploy(fileOf(1), { prune: true })
    t.equal(textOf(await stacks.deploy(fileOf(2), noBuild)), '')
    t.strictSame(await digests(), [undone, undone])
  }),
)

t.test("a service's rollback outlasts a restart, and concerns no other service", (t) =>
  onSite(1, async (site) => {
    const { stacks, services, digests } = await setUp(site)
    await services.rollback('app_worker', waiting)
    await services.restart('app_worker', waiting)
    t.match(textOf(await stacks.deploy(fileOf(1), noBuild)), /^app_worker keeps [^;]*; [^;]*$/)
    t.strictSame(await digests(), [undone, good])
    await stacks.deploy(fileOf(1, { image: `${tag}@${undone}` }), noBuild)
    t.strictSame(await digests(), [undone, undone], 'a digest deploys as written')
  }),
)

t.test('a rollback to another tag stays too, but a manual change of the image does not', (t) =>
  onSite(1, async (site) => {
    const { stacks, services, digests } = await setUp(site, 'registry.test/built:v0')
    await services.update('app_web', (spec) => ({ ...spec, task: { ...spec.task, image: 'registry.test/other:v1' } }), waiting)
    await stacks.deploy(fileOf(1), noBuild)
    t.strictSame(await digests(), [undone, undone])
    await stacks.rollback('app', { to: 1 })
    await stacks.deploy(fileOf(2), noBuild)
    t.strictSame(await digests(), [good, good])
    await stacks.deploy(fileOf(2, { image: 'registry.test/built:v2' }), noBuild)
    t.strictSame(await digests(), Array(2).fill(digestOf('registry.test/built:v2')), 'a pushed image deploys as written')
  }),
)

t.test('up does not build the newer tag again after a rollback', (t) =>
  onSite(1, async (site) => {
    const { stacks, digests } = await setUp(site, 'registry.test/built:v0')
    await stacks.rollback('app')
    t.match(textOf(await stacks.deploy(fileOf(1), { build: 'missing', pull: 'missing' })), /app_web keeps .*rolled back/)
    t.strictSame(await digests(), [good, good])
    await stacks.deploy(fileOf(1), { build: true, pull: 'missing' })
    t.strictSame(await digests(), [undone, undone], 'up --build does')
  }),
)

t.test('the fallback after a failed build does not undo the rollback of a service', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.client()
    const file = (deploy: object) => ({
      ...fileOf(0),
      text: JSON.stringify({ services: { web: { image: tag, build: '.', deploy } } }),
    })
    for (site.builtDigest of [good, digestOf('second')]) await stacks.deploy(file({}))
    await services.rollback('app_web', waiting)
    site.builtDigest = undone
    const nowhere = { placement: { constraints: ['node.labels.no==1'] }, update_config: { 'x-skein-progress-deadline': '2s' } }
    await t.rejects(stacks.deploy(file(nowhere)), { code: 'ERR_SKEIN_ROLLED_BACK' })
    await stacks.deploy(file({}), noBuild)
    t.equal((await services.get('app_web')).spec.task.image, `${tag}@${good}`)
  }),
)

t.test('a rollback outlasts a failed deploy of another image', (t) =>
  onSite(1, async (site) => {
    const { stacks, digests } = await setUp(site)
    await stacks.rollback('app')
    const deploy = { update_config: { monitor: '1s', failure_action: 'rollback' }, restart_policy: { max_attempts: 1 } }
    const bad = { image: 'registry.test/built:bad', deploy }
    const text = JSON.stringify({ services: { web: bad, worker: bad } })
    await t.rejects(stacks.deploy({ name: 'app', text }), { code: 'ERR_SKEIN_ROLLED_BACK' })
    for (const setting of [1, 2]) await stacks.deploy(fileOf(setting), noBuild)
    t.strictSame(await digests(), [good, good])
  }),
)

t.test('an image that was built in advance is deployed once', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.client()
    // These are the options of `skein compose up`.
    const up = async (setting: number) => {
      await stacks.deploy(fileOf(setting), { build: 'missing', pull: 'missing' })
      return (await services.get('app_web')).spec.task.image?.split('@')[1]
    }
    site.builtDigest = good
    await up(0)
    site.builtDigest = undone
    await stacks.build(fileOf(0))
    t.equal(await up(0), undone)
    await services.rollback('app_web', waiting)
    for (let setting = 1; setting <= releasesRetained + 2; setting++) t.equal(await up(setting), good)
    await stacks.build(fileOf(0))
    t.equal(await up(0), undone, 'another build retries it')
    await services.rollback('app_web', waiting)
    await stacks.remove('app', { keepHistory: true })
    t.equal(await up(0), good, 'down and up do not')
  }),
)

t.test('services with the same build and image are built once', (t) =>
  onSite(1, async (site) => {
    let builds = 0
    const { stacks, services } = site.client((method) => (builds += Number(method === 'builds.start')))
    const same = { image: tag, build: '.' }
    const text = JSON.stringify({ services: { a: same, b: same, c: { ...same, build: { context: '.', args: ['C=1'] } } } })
    await stacks.deploy({ ...fileOf(0), text })
    t.strictSame([builds, (await services.get('app_b')).spec.task.image], [2, `${tag}@${site.builtDigest}`])
  }),
)

t.test("an aborted build names the caller's own call", (t) =>
  onSite(1, async (site) => {
    const abort = new AbortController()
    const { stacks, images } = site.client((method) => {
      if (method !== 'builds.read') return
      abort.abort()
      throw new SkeinError('ERR_SKEIN_ABORTED', 'builds.read was aborted by its caller', { what: method })
    })
    const aborted = (name: string) => ({ code: 'ERR_SKEIN_ABORTED', message: `${name} was aborted by its caller` })
    await t.rejects(stacks.deploy(fileOf(0), { signal: abort.signal }), aborted('stacks.deploy'))
    await t.rejects(images.build({ image: tag, context: fileOf(0).files }), aborted('images.build'))
  }),
)
