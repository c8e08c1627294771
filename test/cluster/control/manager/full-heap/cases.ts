/**
 * Fills managers that have a small heap with each kind of data until it is refused, and empties them again. Each manager is an app
 * in a process of its own. `SKEIN_HEAP_CASES` selects cases by a pattern.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'tap'
import type { PeerOptions } from '../../../../../lib/index.js'
import { freshDir } from '../../../../support/cluster.js'
import { freePort } from '../../../../support/ports.js'
import type { Step } from './app.js'

/** The shared helper gives up too soon for states of this size. */
async function eventually(what: string, check: () => Promise<boolean>, withinMs: number): Promise<void> {
  for (const endMs = performance.now() + withinMs; !(await check()); await sleep(200))
    if (performance.now() > endMs) throw new Error(`waited in vain until ${what}`)
}

async function startApp(t: Test, options: PeerOptions, heapMb: number) {
  const execArgv = [`--max-old-space-size=${heapMb}`]
  const child = fork(new URL('./app.js', import.meta.url), [JSON.stringify(options)], {
    execArgv,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  const exited = once(child, 'exit')
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await exited
  }
  t.teardown(kill)
  const response = async (): Promise<unknown> => {
    const [{ value, error }] = await Promise.race([
      once(child, 'message'),
      exited.then(() => [{ error: `${options.name} has died` }]),
    ])
    if (error !== undefined) throw new Error(error)
    return value
  }
  await response()
  const run = (step: Step): Promise<unknown> => {
    child.send({ step, heapMb }, () => undefined)
    return response()
  }
  return { options, kill, run }
}

type App = Awaited<ReturnType<typeof startApp>>

async function startApps(t: Test, count: number, heapMb: number): Promise<[App, ...App[]]> {
  const dir = freshDir(t)
  const plan = async (name: string) => ({ name, dir: join(dir, name), listen: `127.0.0.1:${await freePort()}`, managers: count })
  const apps: [App, ...App[]] = [await startApp(t, await plan('m1'), heapMb)]
  const invitation = String(await apps[0].run('invite'))
  while (apps.length < count) apps.push(await startApp(t, { ...(await plan(`m${apps.length + 1}`)), join: invitation }, heapMb))
  await eventually('all vote', async () => (await apps[0].run('voters')) === count, 60_000)
  await apps[0].run('write')
  return apps
}

async function checkStalls(t: Test, apps: readonly App[]): Promise<void> {
  for (const { options, run } of apps) {
    const stallMs = Number(await run('stallMs'))
    t.ok(stallMs < 1_000, `${options.name} lives, and its longest stall took ${stallMs} ms`)
  }
}

const kinds = [
  ['keys', 'purge keys', /^manager memory/],
  ['jobs', 'purge jobs', /^manager memory/],
  ['dead jobs', 'purge jobs', /^manager memory/],
  ['completed jobs', 'purge jobs', /^manager memory/],
  ['schedules', 'purge schedules', /^manager memory/],
  ['locks', 'purge locks', /^claims/],
  ['cache', 'purge cache', /^evictions/],
  ['machines', 'purge machines', /^manager memory/],
  ['services', 'purge services', /^manager memory/],
] as const
const pattern = new RegExp(process.env.SKEIN_HEAP_CASES ?? '')

/** Adds a test for each kind of data that `isChosen` accepts. Together, the cases exceed the runner's time limit for one file. */
export function testFullHeap(t: Test, heapMb: number, count: number, isChosen = (_fill: Step): boolean => true): void {
  t.setTimeout(3_600_000)
  for (const [fill, purge, limit] of kinds) {
    const name = `${fill} on ${count} of ${heapMb} MB: no app dies, and the cluster restarts and can be emptied`
    if (!isChosen(fill) || !pattern.test(name)) continue
    t.test(name, { timeout: 1_200_000 }, async (t) => {
      let apps: App[] = await startApps(t, count, heapMb)
      const run = (step: Step) => (apps[0] as App).run(step)
      const refusal = String(await run(fill))
      t.match(refusal, limit, refusal)
      await checkStalls(t, apps)

      const away = apps[2]
      if (away !== undefined && fill === 'jobs') {
        await away.kill()
        await run('churn')
        const back = await startApp(t, away.options, heapMb)
        apps[2] = back
        await eventually('the returning manager has caught up', async () => (await back.run('hasMoved')) === true, 300_000)
        await checkStalls(t, apps)
      }

      // Locks and cache entries do not outlive their processes.
      if (fill !== 'locks' && fill !== 'cache') {
        const waiting = await run('waiting')
        await Promise.all(apps.map(({ kill }) => kill()))
        apps = await Promise.all(apps.map(({ options }) => startApp(t, options, heapMb)))
        t.equal(await run('waiting'), waiting)
      }
      await run(purge)
      await eventually(
        'writes work again',
        () =>
          run('write').then(
            () => true,
            () => false,
          ),
        120_000,
      )
      await checkStalls(t, apps)
    })
  }
}
