/**
 * A release is one deploy of a stack. Tests that the deploy call, `stacks.follow` and `stacks.history` agree on its outcome and
 * warnings, in virtual time (`pass`).
 *
 * `startShop(t, ms)` provides a stack with a migration, which takes `ms` in version 2. It fails for the versions in `broken`, and
 * if a newer one has already run. The arguments of `deploy` are the version, the migration's `deploy:` settings, call options and
 * extra services. `reports` lists the versions in which the stack's cron job ran.
 */
import t from 'tap'
import type { StackEvent } from '../../../../lib/index.js'
import { inlineDriver } from '../../../../lib/index.js'
import { storedWarnings } from '../../../../lib/model/stacks/release-warnings.js'
import { inline, job, releaseOutcomesOf, resultCodeOf, startShop } from '../../migrating-shop.js'
import { eventually, pass, startPeer } from '../../support.js'

t.test('a detached release that has succeeded stays so, whatever happens to its services later', async (t) => {
  const { peer, deploy, broken } = await startShop(t)
  await deploy(1, job, { wait: false })
  await pass(10_000)
  broken.add(1)
  await resultCodeOf(peer.services.restart('shop_migrate', { wait: true }))
  await peer.services.remove('shop_web')
  t.strictSame([await releaseOutcomesOf(peer), await resultCodeOf(peer.stacks.follow('shop'))], [['succeeded'], 'succeeds'])
})

t.test("a caller's timeout does not fail the release", async (t) => {
  const { peer, deploy } = await startShop(t, 20_000)
  await t.rejects(deploy(2, job, { deadlineMs: 2_000 }), { code: 'ERR_SKEIN_NOT_CONVERGED' })
  t.strictSame(await releaseOutcomesOf(peer), ['under-way'])
  await eventually('the release succeeds', async () => (await releaseOutcomesOf(peer)).join() === 'succeeded')
})

t.test('a restored cron job runs without a rerun of its migration', async (t) => {
  const { peer, deploy, reports } = await startShop(t)
  for (const version of [1, 2]) await deploy(version)
  await peer.stacks.rollback('shop')
  reports.length = 0
  await pass(25_000)
  t.equal(reports[0], 1)
})

t.test('a failed deploy has its warnings in its result, in follow and in the history', async (t) => {
  const { peer, deploy, broken } = await startShop(t)
  const more = { idle: inline('serve1') }
  await deploy(1, job, {}, more)
  // A service that was scaled to 0 by hand makes the next deploy warn.
  await peer.services.scale('shop_idle', 0)
  broken.add(2)
  const events: StackEvent[] = []
  const onProgress = (event: StackEvent) => void events.push(event)
  const failed = () => events.splice(0).find((event) => event.type === 'failed')?.result.warnings
  await t.rejects(deploy(2, job, { onProgress }, more))
  const emitted = events.flatMap((event) => (event.type === 'warning' ? [{ about: event.about, why: event.text }] : []))
  t.ok(emitted.length > 0)
  t.match(failed(), emitted)
  await t.rejects(peer.stacks.follow('shop', { onProgress }))
  t.match(failed(), emitted)
  t.match((await peer.stacks.history('shop')).items[0]?.warnings, emitted)
})

t.test('a release stores 16 KiB of warnings, and counts the rest', async (t) => {
  const notes = Array.from({ length: 100 }, (_, line) => ({
    path: '',
    line,
    why: 'é'.repeat(500),
    ...(line === 99 && { about: 'volume' }),
  }))
  const { warnings, omitted } = storedWarnings(notes)
  // Each warning takes about 1 KiB. The one with a subject (`about`) is stored first, although it came last.
  t.strictSame([warnings.length, omitted, warnings[0]?.about], [15, 85, 'volume'])
})

t.test('a first deploy that keeps crashing shows its last lines, and a pre-deploy task keeps its output', async (t) => {
  const functions = {
    crash: async ({ log }: { log(line: string): void }) => {
      log('no DATABASE_URL')
      throw new Error('crashed')
    },
    prepare: async ({ log }: { log(line: string): void }) => log('applied 3 migrations'),
  }
  const peer = await startPeer(t, { drivers: [inlineDriver({ functions })] })
  const text = JSON.stringify({ services: { web: inline('crash', { 'x-skein-pre-deploy': { command: ['prepare'] } }) } })
  await t.rejects(peer.stacks.deploy({ name: 'shop', text }), { message: /last lines of \S+:\n {2}no DATABASE_URL/ })
  await t.rejects(peer.services.get('shop_web-pre-deploy'), { code: 'ERR_SKEIN_NOT_FOUND' })
  const lines: string[] = []
  for await (const { text } of peer.services.logs('shop_web-pre-deploy')) lines.push(text)
  t.strictSame(lines, ['applied 3 migrations'])
})
