/**
 * Tests zero-downtime deploys of a real app (Vite, Node and PostgreSQL) while browsers keep loading it. It goes through an
 * update, a split into two services, a buggy version whose deploy command is killed, and a rollback. `buildShop` builds one
 * version, and returns its stack file. The test installs packages with npm.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Page, Response } from 'playwright-core'
import t from 'tap'
import { WebSocket } from 'ws'
import { launchBrowser, noBrowser } from '../../../support/browser.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { buildShop, installShop, noPostgres } from './vite-shop.js'

const cli = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
const buggyVersion = 4

/** The page sets its title to `vN tea` once its API call has succeeded, and to `error` if it fails. */
interface PageLoad {
  readonly title: string
  /** Each failed request, with the version that answered it. */
  readonly failures: readonly string[]
}

async function load(page: Page, url: string): Promise<PageLoad> {
  const failures: string[] = []
  const record = (response: Response): void => {
    if (!response.ok())
      failures.push(`${response.status()} ${new URL(response.url()).pathname} from ${response.headers()['x-version']}`)
  }
  page.on('response', record)
  try {
    await page.goto(url)
    if (failures.length === 0) await page.waitForFunction('document.title !== ""')
    return { title: await page.title(), failures }
  } catch (error) {
    return { title: '', failures: [...failures, String(error)] }
  } finally {
    page.off('response', record)
  }
}

/** Resolves with the version at the other end. */
async function askVersion(socket: WebSocket): Promise<string> {
  if (socket.readyState === WebSocket.CONNECTING) await once(socket, 'open')
  if (socket.readyState !== WebSocket.OPEN) return 'closed'
  socket.send('version')
  return String((await once(socket, 'message'))[0])
}

t.setTimeout(900_000)
t.test(
  'no page load fails, apart from requests that the bad version answers',
  { skip: noBrowser || noPostgres, timeout: 900_000 },
  async (t) => {
    const [dir, httpPort, databasePort] = [freshDir(t), await freePort(), await freePort()]
    await installShop(dir)
    const files: string[] = []
    for (const version of [1, 2, 3, buggyVersion])
      files[version] = await buildShop(dir, databasePort, { version, isSplit: version >= 3, hasBug: version === buggyVersion })
    const { services, stacks } = await startPeer(t, { dir: join(dir, 'peer'), httpPort })
    const skein = (...args: string[]) => {
      const child = spawn(process.execPath, [cli, '--dir', join(dir, 'peer'), 'stack', ...args])
      t.teardown(() => child.kill('SIGKILL'))
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
      return { child, ended: once(child, 'close').then(([code]) => ({ code, output })) }
    }
    const deploy = (version: number) => skein('deploy', '-c', files[version] ?? '', 'shop')
    const first = await deploy(1).ended
    if (!t.equal(first.code, 0, 'the first deploy', first)) return

    const [browser, url, loads] = [await launchBrowser(), `http://localhost:${httpPort}/`, [] as PageLoad[]]
    const left = new AbortController()
    const visitors = [await browser.newPage(), await browser.newPage()].map(async (page) => {
      while (!left.signal.aborted) loads.push(await load(page, url))
    })
    const leave = async (): Promise<void> => {
      left.abort()
      await Promise.all(visitors)
      await browser.close()
    }
    t.teardown(leave)

    /**
     * Changes the app from one version to another with the command that `begin` starts. The rollout must complete while open
     * WebSockets stay connected to the old, draining tasks.
     */
    const change = async (from: number, to: number, begin: () => Promise<ReturnType<typeof skein>>) => {
      const sockets = Array.from(
        { length: 6 },
        () => new WebSocket(`ws://127.0.0.1:${httpPort}/`, { headers: { host: 'localhost' } }),
      )
      try {
        await Promise.all(sockets.map(askVersion))
        const { ended } = await begin()
        for (const name of to >= 3 ? ['shop_api', 'shop_web'] : ['shop_web'])
          await eventually(`${name} has version ${to}`, async () => {
            const { spec, rollout, running } = await services.get(name)
            return (
              spec.task.env?.VERSION === String(to) && (rollout === undefined ? running === 2 : rollout.phase === 'completed')
            )
          })
        const [count, title] = [loads.length, to === buggyVersion ? 'error' : `v${to} tea`]
        await eventually(`visitors see "${title}"`, async () => loads.slice(count).some((each) => each.title === title))
        t.strictSame(
          new Set(await Promise.all(sockets.map(askVersion))),
          new Set([String(from)]),
          `WebSockets outlast the change to ${to}`,
        )
        for (const socket of sockets) socket.close()
        return await ended
      } finally {
        for (const socket of sockets) socket.terminate()
      }
    }

    t.match(await change(1, 2, async () => deploy(2)), { code: 0 }, 'an update')
    t.match(await change(2, 3, async () => deploy(3)), { code: 0 }, 'a split into two services')
    await change(3, buggyVersion, async () => {
      const client = deploy(buggyVersion)
      await eventually(
        'the first write',
        async () => (await services.get('shop_migrate')).spec.task.env?.VERSION === String(buggyVersion),
      )
      client.child.kill('SIGKILL')
      return client
    })
    await eventually(
      'the leader finishes the release',
      async () => (await stacks.history('shop')).items[0]?.outcome === 'succeeded',
    )
    // The rollback skips version 3's migration job, which Knex would refuse because the database already has migration 4.
    t.match(
      await change(buggyVersion, 3, async () => skein('rollback', 'shop')),
      { code: 0, output: /shop_migrate does not run again/ },
      'a rollback names the skipped migration',
    )
    await leave()

    const isExcused = ({ failures }: PageLoad): boolean => failures.join() === `500 /api/items from ${buggyVersion}`
    const failed = loads.filter((each) => !isExcused(each) && (each.failures.length > 0 || !each.title.endsWith(' tea')))
    t.strictSame(failed, [], `${loads.length} page loads`)
  },
)
