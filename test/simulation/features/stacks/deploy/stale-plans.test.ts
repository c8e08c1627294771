/**
 * Tests that a confirmation holds only for the plan that was shown. `onSite(seed, test)` runs three simulated hosts on virtual
 * time, and `fileOf` makes the stack `app` from each service's image tag.
 */
import t from 'tap'
import { fileOf, onSite } from './site.js'

const stale = { code: 'ERR_SKEIN_VERSION_CONFLICT' }

t.test('a change during the prompt refuses a deploy or a rollback with the new plan', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.client()
    for (const web of ['v1', 'v2']) await stacks.deploy(fileOf({ web }))
    let replicas = 1
    const confirm = async () => Boolean(await services.scale('app_web', ++replicas, { wait: true }))
    await t.rejects(stacks.deploy(fileOf({ web: 'v3', mail: 'v1' }), { confirm }), {
      ...stale,
      message: /the new plan, of version \d+, would create app_mail, and update app_web; nothing was changed/,
    })
    await t.rejects(stacks.rollback('app', { confirm }), {
      ...stale,
      detail: { current: { version: Number, plan: { rollbackTo: 1, update: ['app_web'] } } },
    })
    t.strictSame(site.running(), Array(3).fill('app_web:v2'))
    await stacks.rollback('app', { confirm: () => true })
    t.strictSame([...new Set(site.running())], ['app_web:v1'])
  }),
)

t.test("a plan's version covers the target and the newest release", (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.client()
    for (const web of ['v1', 'v2', 'v3']) await stacks.deploy(fileOf({ web }))
    await t.rejects(stacks.rollback('app', { to: 1, ifVersion: (await stacks.planRollback('app')).version }), stale)
    await stacks.rollback('app')
    const { version } = await stacks.planRollback('app', { to: 1 })
    await stacks.rollback('app', { to: 2 })
    await t.rejects(stacks.rollback('app', { to: 1, ifVersion: version }), stale, 'a release that changed no service')
    await stacks.rollback('app', { to: 1, ifVersion: (await stacks.planRollback('app', { to: 1 })).version })
    t.strictSame(site.running(), ['app_web:v1'])
  }),
)

t.test('the runs of a schedule leave a plan valid', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.client()
    const scheduled = { mode: 'replicated-job', update_config: undefined, 'x-skein-schedule': { cron: '* * * * *' } }
    await stacks.deploy(fileOf({ report: 'v1' }, scheduled))
    const { version } = await stacks.plan(fileOf({ report: 'v2' }, scheduled))
    await site.until(() => site.running().length > 0, 90_000)
    await stacks.deploy(fileOf({ report: 'v2' }, scheduled), { ifVersion: version, wait: false })
    t.match((await services.get('app_report')).spec.task.image, 'report:v2')
  }),
)
