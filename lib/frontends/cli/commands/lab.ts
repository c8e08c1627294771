/** `skein lab`: serves the Raft lab, a browser simulation for learning Raft, or saves it as one HTML file. It needs no cluster. */

import { stat, writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Command, Option } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { parseListen } from '../../../overlay/transport/addresses.js'
import type { CliDeps } from '../deps.js'
import { exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { createWithSession } from '../with-session.js'
import { addLabCheckCommands } from './lab-check.js'

/** The port is fixed so that links to runs, such as those in docs/guides/lab.md, work on every host. */
const usualAddress = '127.0.0.1:7238'

export function addLabCommand(program: Command, deps: CliDeps, finish: (code: number) => void): void {
  addExamples(program, ['skein lab', 'skein lab new my-raft.mjs', 'skein lab check my-raft.mjs'])
  const lab = program
    .command('lab')
    .description('serve the Raft lab: a browser simulation with fault injection, lessons and challenges')
    .option('--listen <host:port>', `address to listen on (default ${usualAddress}, or a free port if that is taken)`)
    .option('--course <file>', 'load additional lessons and challenges from a YAML file')
    .addOption(new Option('--out <file>', 'write the lab as one HTML file that works offline, and exit').conflicts('listen'))
    .action(async ({ listen, out, course }: { listen?: string; out?: string; course?: string }) => {
      if (out === undefined) await serve(deps, listen, course)
      else await save(deps, resolve(deps.cwd, out), course)
      finish(exitCodes.done)
    })
  addLabCheckCommands(lab, createWithSession(deps, finish))
}

async function pageOf(deps: CliDeps, coursePath: string | undefined) {
  const { readLabPage } = await import('../../../lab/raft-lab/serve.js')
  if (coursePath === undefined) return readLabPage()
  const { readCourse } = await import('../../../lab/raft-lab/course-file.js')
  return readLabPage(await readCourse(resolve(deps.cwd, coursePath)))
}

async function serve(deps: CliDeps, listen: string | undefined, course: string | undefined): Promise<void> {
  const { host, port } = parseListen(listen ?? usualAddress)
  const { serveLab } = await import('../../../lab/raft-lab/serve.js')
  const page = await pageOf(deps, course)
  const lab = await serveLab(page, host, port).catch((error: Error) =>
    listen === undefined ? serveLab(page, host, 0) : reject('listen', listen, error),
  )
  await new Promise<void>((interrupted) => {
    const unsubscribe = deps.onSignal(() => {
      unsubscribe()
      interrupted()
    })
    deps.stdout.write(`${lab.url}\n`)
    deps.stderr.write('Open this address in a browser. Ctrl-C stops serving the Raft lab.\n')
  })
  await lab.stop()
}

async function save(deps: CliDeps, path: string, course: string | undefined): Promise<void> {
  const { html } = await pageOf(deps, course)
  const { pagePath } = await import('../../../features/web/read-page.js')
  const inputs = [pagePath('raft-lab'), ...(course === undefined ? [] : [resolve(deps.cwd, course)])]
  for (const input of inputs)
    if (await isSameFile(path, input)) reject('out', path, new Error(`it would overwrite the input ${input}; name another file`))
  await writeFile(path, html).catch((error: Error) => reject('out', path, error))
  deps.stdout.write(`${pathToFileURL(path)}\n`)
}

/** Compares inodes, because links give one file many paths. A terminal may be both input and output. */
async function isSameFile(...paths: [string, string]): Promise<boolean> {
  // A path that cannot be examined is new, or fails when it is written.
  const [a, b] = await Promise.all(paths.map((path) => stat(path, { bigint: true }).catch(() => undefined)))
  return a?.isFile() === true && a.dev === b?.dev && a.ino === b.ino
}

function reject(option: string, got: string, cause: Error): never {
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: cannot use ${got} (${cause.message})`, { option, got }, { cause })
}
