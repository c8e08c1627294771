/**
 * Tests the packed skein package in a Next.js standalone build, which contains only the files that Next's tracer has found. skein
 * is either left as an external package, or bundled by Next.
 *
 * The app's `/job` route runs a queue job that returns the length of a 1000-character string. `/tour` uses each part of skein
 * that is loaded from a separate file or package: it runs a job, fetches the dashboard's files, and requests a password-protected
 * route through the proxy. With `?thread`, its peer runs in a worker thread.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { freshDir } from '../../support/cluster.js'
import { freePort } from '../../support/ports.js'
import { env, expectedTour, installProject, run, slow } from './support.js'

const dir = await installProject(t, 'next')

for (const bundler of ['webpack', 'turbopack']) {
  for (const mode of ['external', 'bundled']) {
    t.test(`a standalone build of ${bundler} runs with skein ${mode}`, slow, async (t) => {
      rmSync(join(dir, '.next'), { recursive: true, force: true })
      const variables = { SKEIN_IS: mode, XDG_CONFIG_HOME: dir }
      await run(dir, [process.execPath, 'node_modules/next/dist/bin/next', 'build', `--${bundler}`], variables)
      // As in an image, the project's own packages are out of reach.
      const [cwd, port] = [freshDir(t), await freePort()]
      renameSync(join(dir, '.next/standalone'), cwd)
      renameSync(join(dir, 'node_modules'), join(dir, 'hidden'))
      const server = spawn(process.execPath, ['server.js'], {
        cwd,
        env: { ...env, HOSTNAME: '127.0.0.1', PORT: String(port) },
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      const exited = once(server, 'exit')
      t.teardown(async () => {
        server.kill('SIGKILL')
        await exited
        renameSync(join(dir, 'hidden'), join(dir, 'node_modules'))
      })
      await Promise.race([once(server.stdout, 'data'), exited]) // it prints its address when it listens
      const post = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST' })).json()
      t.equal(await post('/job'), 1000)
      if (mode === 'bundled') return
      t.strictSame(await post('/tour'), expectedTour)
      t.strictSame(await post('/tour?thread'), expectedTour)
      t.ok(existsSync(join(cwd, 'node_modules/skein/dist/npm/skein-mover.js')), 'the program that moves volumes is there')
    })
  }
}
