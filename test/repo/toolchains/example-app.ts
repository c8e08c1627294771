/** Installs a framework's example with the command from its README, and runs its npm scripts as a user would. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { createQueue } from '../../../lib/features/queues/index.js'
import { connect, makeFoundingToken } from '../../../lib/index.js'
import { eventually, freshDir } from '../../support/cluster.js'
import { blocks, read, root } from '../../support/documents.js'
import { freePorts } from '../../support/ports.js'
import { env, run, runDocCommands, slow } from './support.js'

export interface ExampleApp {
  readonly name: string
  /** The source file that returns `billed`. */
  readonly handlerFile: string
  /** Asks the app on this port to bill the invoice, and to respond with the job's result. */
  bill(port: number, invoice: number): Promise<Response>
}

export async function testExampleApp(t: Test, { name, handlerFile, bill }: ExampleApp): Promise<void> {
  t.setTimeout(slow.timeout)
  const cwd = freshDir(t)
  cpSync(join(root, 'examples', name), cwd, { recursive: true })
  await runDocCommands(cwd, blocks(read(`examples/${name}/README.md`), 'sh')[0]!)
  const resultOf = async (port: number, invoice: number) => (await bill(port, invoice)).text()

  function start(t: Test, script: string, port: number, variables: object = {}) {
    const own = { ...env, XDG_CONFIG_HOME: cwd, PORT: String(port), ...variables }
    const child = spawn('npm', ['run', script], { cwd, env: own, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    const app = { child, output: '', exited: once(child, 'exit') }
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (app.output += text))
    const closed = once(child, 'close')
    t.teardown(async () => {
      if (child.exitCode === null) process.kill(-child.pid!, 'SIGKILL')
      await closed
    })
    return app
  }

  await t.test('a file is saved during a job: the job finishes, and only the new code runs afterwards', slow, async (t) => {
    const [port] = (await freePorts(1)) as [number]
    const [app, path] = [start(t, 'dev', port), join(cwd, handlerFile)]
    const original = readFileSync(path, 'utf8')
    t.teardown(() => writeFileSync(path, original))
    await eventually('it works', async () => (await resultOf(port, 1)) === 'billed 1')
    let before = 'billed'
    for (const [invoice, version] of ['charged', 'settled'].entries()) {
      const running = resultOf(port, 10 + invoice)
      await eventually('the job runs', async () => app.output.includes(`billing ${10 + invoice}`))
      writeFileSync(path, original.replace('`billed ', `\`${version} `))
      const reloaded = eventually('the new code runs', async () => (await resultOf(port, 2)) === `${version} 2`)
      t.equal(await running, `${before} ${10 + invoice}`)
      await reloaded
      before = version
    }
    t.strictSame(await Promise.all([3, 4, 5].map((each) => resultOf(port, each))), ['settled 3', 'settled 4', 'settled 5'])
    t.notMatch(app.output, /ERR_SKEIN_(DIR_IN_USE|ALREADY_EXISTS)|billing 10.*billing 10/s)
  })

  await t.test('the built app finishes a job and its request when all instances get SIGTERM', slow, async (t) => {
    await run(cwd, ['npm', 'run', 'build'], { XDG_CONFIG_HOME: cwd })
    const ports = await freePorts(6)
    const addresses = ports.slice(3).map((port) => `127.0.0.1:${port}`)
    const url = `skein://${makeFoundingToken()}@${addresses.join()}`
    const startAll = async () => {
      const own = (at: number) => ({ SKEIN_JOIN: url, SKEIN_LISTEN: addresses[at], SKEIN_DIR: `.skein-${at}` })
      const apps = addresses.map((_, at) => start(t, 'start', ports[at]!, own(at)))
      for (const port of ports.slice(0, 3)) await eventually('it works', async () => (await resultOf(port, 1)) === 'billed 1')
      return apps
    }
    const apps = await startAll()
    const running = resultOf(ports[0]!, 7)
    await eventually('the job runs', async () => apps.some(({ output }) => output.includes('billing 7')))
    // A balancer keeps its connection busy until the app closes it.
    const ask = () => fetch(`http://127.0.0.1:${ports[1]}/none`).then((response) => response.text().then(() => true))
    await ask()
    const traffic = (async () => {
      while (await ask().catch(() => false));
    })()
    for (const { child } of apps) child.kill('SIGTERM')
    await traffic
    t.equal(await running, 'billed 7')
    t.strictSame(await Promise.all(apps.map(async ({ exited }) => (await exited)[0])), [0, 0, 0])
    t.notMatch(apps.map(({ output }) => output).join(), /has not ended/)

    const next = await startAll()
    const client = await connect(url)
    t.teardown(() => client.stop())
    t.match((await createQueue(client, 'invoices').status()).totals, { lost: 0, failed: 0 })
    t.notOk(
      next.some(({ output }) => output.includes('billing 7')),
      'the job does not run again',
    )
    await client.duties.run('reminders')
    await eventually('the cron job runs', async () => next.some(({ output }) => output.includes('sent the reminders')))
  })
}
