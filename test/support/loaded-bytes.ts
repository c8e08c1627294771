import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** The debugger lists every script of the process, whether it was imported or required. */
const probe = `
import { writeSync } from 'node:fs'
import { Session } from 'node:inspector'
process.on('exit', () => {
  const session = new Session()
  session.connect()
  const urls = []
  session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url))
  session.post('Debugger.enable')
  writeSync(3, urls.join('\\n'))
})`

/** The size of all files that Node loads until it exits, other packages included. @throws if it fails */
export function bytesLoadedBy(args: readonly string[], cwd: string): number {
  const flags = ['--import', `data:text/javascript,${encodeURIComponent(probe)}`]
  const stdio = ['ignore', 'ignore', 'pipe', 'pipe'] as const
  const { status, stderr, output } = spawnSync(process.execPath, [...flags, ...args], {
    cwd,
    encoding: 'utf8',
    stdio: [...stdio],
  })
  if (status !== 0) throw new Error(`node ${args.join(' ')} failed: ${stderr}`)
  return [...new Set(output[3]?.match(/^file:.*js$/gm))].reduce((sum, url) => sum + statSync(fileURLToPath(url)).size, 0)
}

/** The size of all files that a new process in `cwd` loads to import `specifier`. */
export function loadedBytes(specifier: string, cwd: string): number {
  return bytesLoadedBy(['--input-type=module', '-e', 'await import(process.argv[1])', specifier], cwd)
}
