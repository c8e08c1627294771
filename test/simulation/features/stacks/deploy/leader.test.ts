/**
 * Tests that the leader completes or undoes a submitted release (one deploy of a stack), even if the client dies or the leader
 * changes. In a "takeover", a renamed service replaces the old one and gets its volume.
 *
 * `onSite(seed, test)` runs three simulated hosts, and `whyClusterUnsettled` returns undefined once their cluster is healthy. `fileOf`
 * makes the stack `app` from each service's image tag: `bad` crashes, and the `db` services share a volume.
 */
import { deepStrictEqual, ok, rejects } from 'node:assert'
import t from 'tap'
import { nextStep } from '../../../../../lib/model/stacks/release-run.js'
import type { StackEvent } from '../../../../../lib/protocol/contract/stacks.js'
import { fakeDeps, run as runCli } from '../../../../support/cli/fake-deps.js'
import { whyClusterUnsettled } from '../../../drill/simulated/check-rest.js'
import { type DeploySite, fileOf, forever, onSite } from './site.js'

const prune = { prune: true }
const app = { stack: 'app', namespace: 'team' }

/**
 * Deploys from a client that dies right after its submission, by hanging in its first `releases.read`. Resolves with the
 * release's number.
 */
function submit(site: DeploySite, versions: Record<string, string>): Promise<number> {
  return new Promise((resolve, reject) => {
    const onProgress = (event: StackEvent) => void (event.type === 'submitted' && resolve(event.release))
    site
      .client((method) => method === 'releases.read' && forever)
      .stacks.deploy(fileOf(versions), { ...prune, onProgress })
      .catch(reject)
  })
}

/**
 * Calls `action` with the phase of the release's next step whenever the leader has committed one, until the returned function is
 * called. A takeover's phases are `stopping` (the old service), `applying`, `pruning` and `done`, or `restoring` after a failure.
 */
function afterSteps(site: DeploySite, action: (phase: string) => void): () => void {
  const seen = new Set<string>()
  const undo = site.hosts.map(({ peer }) =>
    peer?.manager.store.onWrite(['release'], () => {
      const { id, run } = peer.manager.store.view().releasesOf(app).at(-1) ?? {}
      const [key, step] = [`${id} ${run?.results.length}`, nextStep(run)]
      if (step === undefined || seen.has(key)) return
      seen.add(key)
      action(step.phase)
    }),
  )
  return () => {
    for (const each of undo) each?.()
  }
}

t.test('without its client, a rename is completed or undone although the leader is lost after every step', (t) =>
  onSite(1, async (site) => {
    const { stacks } = site.client()
    await stacks.deploy(fileOf({ db: 'v0' }))
    const phases = new Set<string>()
    let repair: (() => void) | undefined
    afterSteps(site, (phase) => {
      phases.add(phase)
      ok(site.running().length <= 1, 'the volume has one writer')
      const { leader } = site
      repair?.()
      repair = site.cutCable(leader?.name ?? 'h1')
      void site.until(() => site.leader !== undefined && site.leader !== leader).then(repair)
    })
    for (const versions of [{ db1: 'v1' }, { db2: 'bad' }]) {
      // The response to the submission may be lost with the leader.
      await submit(site, versions).catch((error: unknown) => t.match(error, { code: 'ERR_SKEIN_OUTCOME_UNKNOWN' }))
      const isOver = () => !nextStep(site.leader?.peer?.manager.store.view().releasesOf(app).at(-1)?.run)
      await site.until(
        () => whyClusterUnsettled(site) === undefined && isOver() && site.running().join() === 'app_db1:v1',
        600_000,
      )
    }
    t.strictSame([...phases], ['stopping', 'applying', 'pruning', 'done', 'restoring'])
    const { run } = site.leader?.peer?.manager.store.view().releasesOf(app).at(-1) ?? {}
    t.equal(run?.intent.sharesAddresses, true, 'a leader of 0.10.0 could continue the run')
    t.match(await stacks.follow('app', { release: 2 }), { created: ['app_db1'], removed: ['app_db'], converged: true })
    await t.rejects(stacks.follow('app'), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
  }),
)

t.test('a takeover is undone after a failure, an abort or a timeout', (t) =>
  onSite(2, async (site) => {
    await site.client().stacks.deploy(fileOf({ db: 'v0', mailer: 'v0' }))
    const slow = fileOf({ db1: 'v1' }, { update_config: { monitor: '30s' } })
    const { stacks, services } = site.client()
    const stop = new AbortController()
    const onProgress = ({ type }: StackEvent) => void (type === 'change' && stop.abort())
    const cases = [
      [fileOf({ db1: 'bad' }), {}, /EXHAUSTED/],
      [slow, { signal: stop.signal, onProgress }, /ABORTED/],
      [slow, { deadlineMs: 6_000 }, /NOT_CONVERGED|TIMEOUT/],
    ] as const
    for (const [file, o, code] of cases) {
      await rejects(stacks.deploy(file, { ...prune, ...o }), { code })
      t.strictSame(
        (await services.list()).items.map(({ name, desired }) => `${name} ${desired}`),
        ['app_db 1', 'app_mailer 1'],
      )
    }
  }),
)

t.test('a later release inherits a stopped service, and supersedes each phase', (t) =>
  onSite(3, async (site) => {
    const { stacks } = site.client()
    await stacks.deploy(fileOf({ db: 'v0' }))
    void stacks.deploy(fileOf({ db1: 'v1' }, { update_config: { monitor: '60s' } }), prune).catch(() => undefined)
    await site.until(() => site.running().includes('app_db1:v1'))
    await t.rejects(stacks.deploy(fileOf({ db2: 'bad' }), prune), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
    await site.until(() => site.running().join() === 'app_db:v0')
    await t.rejects(stacks.follow('app', { release: 2 }), /overtaken/)
    for (const phase of ['stopping', 'applying', 'pruning', 'restoring']) {
      let later: Promise<unknown> | undefined
      const undo = afterSteps(site, (now) => {
        if (now === phase) later ??= site.client().stacks.deploy(fileOf({ db: phase }), prune)
      })
      await submit(site, { db1: phase === 'restoring' ? 'bad' : 'v1' })
      await site.until(() => later !== undefined)
      await later
      undo()
      deepStrictEqual(site.running(), [`app_db:${phase}`])
    }
  }),
)

t.test('a client that dies before its submission leaves a takeover to the running release', (t) =>
  onSite(5, async (site) => {
    const { stacks, secrets } = site.client()
    await stacks.deploy(fileOf({ db: 'v0' }))
    const crashing = fileOf({ db1: 'bad' }, { restart_policy: { max_attempts: 2, delay: '3s' } })
    const first = stacks.deploy(crashing, prune).catch(() => undefined)
    await site.until(async () => (await stacks.get('app')).services.length === 2)
    const file = fileOf({ db1: 'v1' })
    const text = JSON.stringify({ ...JSON.parse(file.text), secrets: { key: { content: 'x' } } })
    void site.client((method) => method === 'releases.submit' && forever).stacks.deploy({ ...file, text }, prune)
    await site.until(async () => (await secrets.list()).items.length === 1)
    t.notOk(site.running().includes('app_db:v0'))
    await first
    await site.until(() => site.running().join() === 'app_db:v0')
    t.match(await stacks.deploy({ ...file, text }, prune), { removed: ['app_db'], converged: true })
  }),
)

t.test('skein stack follow reports a release whose client has died, and exits with its outcome', (t) =>
  onSite(6, async (site) => {
    const follow = async (commandLine: string) => {
      const connect = async () => Object.assign(site.client(), { [Symbol.asyncDispose]: async () => undefined })
      const deps = fakeDeps({ clock: site.time.clock, connect })
      return { code: await runCli(deps, `stack follow ${commandLine}`), text: deps.out() + deps.err() }
    }
    await submit(site, { db: 'v0' })
    t.match(await follow('app'), { code: 0, text: /app_db created/ })
    await submit(site, { db1: 'bad' })
    t.match(await follow('app'), { code: 4, text: /app_db starts again/ })
    t.match(await follow('app'), { code: 4, text: /following release 2 of app, which has already finished/ })
    t.match(await follow('app --release 1'), { code: 0 })
    t.match(await follow('app --release 9'), { code: 1, text: /has no release 9/ })
  }),
)
