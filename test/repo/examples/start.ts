import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Teardown } from '../../support/cluster.js'

/** Runs a file of `examples/` until the test ends. */
export function start(t: Teardown, file: string, cwd: string, env: Record<string, string> = {}) {
  const path = fileURLToPath(new URL(`../../../../examples/${file}`, import.meta.url))
  const child = spawn(process.execPath, [path], { cwd, env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'inherit'] })
  const exitCode = once(child, 'close').then(([code]) => code as number | null)
  const end = (signal: NodeJS.Signals) => {
    child.kill(signal)
    return exitCode
  }
  const app = { text: '', exitCode, end }
  child.stdout.on('data', (data) => {
    app.text += data
  })
  t.teardown(() => end('SIGKILL'))
  return app
}
