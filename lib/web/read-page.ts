import { readFile } from 'node:fs/promises'
import nodeModule from 'node:module' // the banner of a bundled app declares the name createRequire itself

/** Reads a page that scripts/pages.mjs built. `policy` is the value for its Content-Security-Policy header. */
export async function readPage(name: 'raft-lab' | 'dashboard'): Promise<{ readonly html: string; readonly policy: string }> {
  const html = await readFile(nodeModule.createRequire(import.meta.url).resolve(`#pages/${name}`), 'utf8')
  const [, policy] = /http-equiv="Content-Security-Policy" content="([^"]+)"/.exec(html)!
  // Browsers accept frame-ancestors only in a header.
  return { html, policy: `${policy}; frame-ancestors 'none'` }
}
