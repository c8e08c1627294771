import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** The debugger lists every script of the process, whether it was imported or required. */
const probe = `
import { Session } from 'node:inspector'
await import(process.argv[1])
const session = new Session()
session.connect()
const urls = []
session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url))
session.post('Debugger.enable')
for (const url of urls) console.log(url)`

/** The size of all files that a new process in `cwd` loads to import `specifier`, other packages included. */
export function loadedBytes(specifier: string, cwd: string): number {
  const urls = execFileSync(process.execPath, ['--input-type=module', '-e', probe, specifier], { cwd, encoding: 'utf8' })
  return [...new Set(urls.match(/^file:.*js$/gm))].reduce((sum, url) => sum + statSync(fileURLToPath(url)).size, 0)
}
