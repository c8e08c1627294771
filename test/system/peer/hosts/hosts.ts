/** Runs Node programs on hosts, each of which is a network namespace. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { namespaceSkipReason, openNamespaces } from '../../../cluster/chaos/network.js'
import { freshDir } from '../../../support/cluster.js'
import { root } from '../../../support/documents.js'
import { eventuallyBy } from '../../../support/eventually.js'

export const needsHosts = { skip: namespaceSkipReason() ?? false, timeout: 240_000 }
export const eventually = eventuallyBy(systemClock)

export interface Program {
  /** Its standard output and error so far. */
  output: string
  /** Resolves with the first match in the output. */
  prints(pattern: RegExp): Promise<string>
  end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void>
}

/** Each host has a directory of its own, in which skein is installed. Everything ends after the test. */
export async function openHosts(t: Test, count: number) {
  const network = await openNamespaces(count)
  const programs: Program[] = []
  const dirs = Array.from({ length: count }, () => freshDir(t))
  t.teardown(async () => {
    if (!t.passing()) t.comment(programs.map(({ output }) => output).join('-----\n'))
    await Promise.all(programs.map((program) => program.end('SIGKILL')))
    await network.close()
  })
  return dirs.map((cwd, at) => {
    mkdirSync(join(cwd, 'node_modules'))
    symlinkSync(root, join(cwd, 'node_modules', 'skein'))
    const node = (args: readonly string[], env: NodeJS.ProcessEnv = {}): Program => {
      const [file, words] = network.command(at, process.execPath, args)
      const child = spawn(file, words, { cwd, env: { PATH: process.env.PATH, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
      const exited = once(child, 'exit')
      const program: Program = {
        output: '',
        prints: (pattern) =>
          eventually(`host ${at} prints ${pattern}`, async () => pattern.exec(program.output)?.[0]).catch((cause) => {
            throw new Error(`${cause.message}; it printed:\n${program.output}`)
          }),
        async end(signal) {
          child.kill(signal)
          await exited
        },
      }
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (program.output += data))
      programs.push(program)
      return program
    }
    const save = (name: string, text: string): void => writeFileSync(join(cwd, name), text)
    return { ip: network.listen(at).replace(/:.*/, ''), node, save }
  })
}

export type Host = Awaited<ReturnType<typeof openHosts>>[number]
