import { readFile } from 'node:fs/promises'
import nodeModule from 'node:module' // the banner of a bundled app declares the name createRequire itself
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { gunzip } from 'node:zlib'
import { SkeinError } from '../../base/errors.js'

/** Reads a page that scripts/pages.mjs built. `policy` is the value for its Content-Security-Policy header. */
export async function readPage(name: 'raft-lab' | 'dashboard'): Promise<{ readonly html: string; readonly policy: string }> {
  const html = (await readCompressed(pagePath(name))).toString()
  const [, policy] = /http-equiv="Content-Security-Policy" content="([^"]+)"/.exec(html)!
  // Browsers accept frame-ancestors only in a header.
  return { html, policy: `${policy}; frame-ancestors 'none'` }
}

/** Reads a script that a page loads only when it needs it. */
export function readScript(page: 'dashboard', name: string): Promise<Buffer> {
  return readCompressed(join(dirname(pagePath(page)), page, `${name}.js.gz`))
}

async function readCompressed(path: string): Promise<Buffer> {
  return await promisify(gunzip)(await readFile(path))
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION in an app's bundle, which has skein's code but not its pages */
export function pagePath(name: string): string {
  try {
    return nodeModule.createRequire(import.meta.url).resolve(`#pages/${name}`)
  } catch (cause) {
    const message = `${name}: the page was not found; if the app is bundled, keep skein out of the bundle (--external:skein)`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: name }, { cause })
  }
}
