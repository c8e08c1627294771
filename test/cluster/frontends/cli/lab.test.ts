/** Tests the Raft lab, a teaching page that runs Raft in the browser, as built into `npm/`. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { runInNewContext } from 'node:vm'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import t from 'tap'

const published = fileURLToPath(new URL('../../../../npm/', import.meta.url))
const command = [join(published, 'cli.js'), 'lab']
const skeinLab = (...args: string[]) => promisify(execFile)(process.execPath, [...command, ...args])

t.test('skein/raft/core bundles for a browser and runs without the globals of Node', async (t) => {
  const contents = `
    import { RawNode, MemoryStorage, encodeConfChange, decodeConfChange } from 'skein/raft/core'
    const node = new RawNode({ id: 1, electionTick: 10, heartbeatTick: 1, storage: new MemoryStorage() })
    node.applyConfChange(decodeConfChange(encodeConfChange({ changes: [{ type: 'v', nodeId: 1 }] })))
    node.campaign()
    node.ready()
    node.advance()
    globalThis.state = node.status().raftState`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: published },
    bundle: true,
    platform: 'browser',
    write: false,
    tsconfigRaw: {},
    logLevel: 'error',
  })
  t.equal(runInNewContext(`${outputFiles[0]!.text}; state`, { TextEncoder, TextDecoder }), 'StateLeader')
})

t.test('all pages together are at most 150 KB compressed', async (t) => {
  const pages = readdirSync(published).filter((name) => name.endsWith('.html'))
  t.ok(pages.includes('raft-lab.html'))
  t.ok(pages.reduce((bytes, name) => bytes + gzipSync(readFileSync(join(published, name))).length, 0) <= 150_000)
})

t.test('skein lab serves only its page, refuses a taken port, and stops at Ctrl-C', { timeout: 60_000 }, async (t) => {
  const child = spawn(process.execPath, [...command, '--listen', '127.0.0.1:0'])
  t.teardown(() => child.kill())
  const url = new URL(String(await once(child.stdout, 'data')))
  t.match(await (await fetch(url)).text(), '<title>Raft lab')
  t.equal((await fetch(new URL('cli.js', url))).status, 404)
  await t.rejects(skeinLab('--listen', url.host), { code: 2, stderr: /listen: cannot use/ })
  child.kill('SIGINT')
  t.same(await once(child, 'exit'), [0, null])
})
