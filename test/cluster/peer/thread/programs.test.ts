// Tests that `thread: true`, which runs the peer in a worker thread, works from the published package however an app is started:
// with Node flags, bundled, or under node:cluster. Each program must exit by itself.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import t from 'tap'
import { freshDir } from '../../../support/cluster.js'

t.setTimeout(300_000)
const cwd = freshDir(t)
mkdirSync(join(cwd, 'node_modules'))
symlinkSync(fileURLToPath(new URL('../../../../..', import.meta.url)), join(cwd, 'node_modules', 'skein'))

const app = `createPeer({ thread: true }).then(async (peer) => {
  await peer.locks.with('a', () => console.log(peer.role))
  await peer.stop()
})`

function run(args: readonly string[], NODE_OPTIONS = ''): string {
  const options = { cwd, encoding: 'utf8', timeout: 90_000, env: { ...process.env, NODE_OPTIONS } } as const
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options)
  return status === 0 ? stdout : `exit code ${status}: ${stderr}`
}

function bundled(contents: string, external: string[]): string {
  const outfile = join(cwd, 'bundle.cjs')
  buildSync({ stdin: { contents, resolveDir: cwd }, bundle: true, platform: 'node', external, outfile, logLevel: 'error' })
  return outfile
}

t.test("the app's flags and preloads stay out of the thread", async (t) => {
  writeFileSync(join(cwd, 'preload.cjs'), "if (!require('node:worker_threads').isMainThread) throw new Error('preloaded twice')")
  const flags = [
    '--import',
    './preload.cjs',
    '--inspect=127.0.0.1:0',
    '--max-old-space-size=500',
    '--no-warnings',
    '--dns-result-order=ipv4first',
    '--input-type=module',
  ]
  t.equal(run([...flags, '-e', `import { createPeer } from 'skein'; ${app}`], '--require ./preload.cjs'), 'manager\n')
})

t.test('a CommonJS bundle with skein external runs under node:cluster', async (t) => {
  const source = `const cluster = require('node:cluster')
    if (cluster.isPrimary) cluster.fork()
    else require('skein').${app}.then(() => cluster.worker.disconnect())`
  t.equal(run([bundled(source, ['skein'])]), 'manager\n')
})

t.test('a bundle that lacks the worker thread script or the native module fails with the remedy', async (t) => {
  const source = `import { createPeer } from 'skein'
    const show = (error) => console.log(error.code, error.message)
    createPeer({ thread: true }).catch(show).then(() => createPeer({ dir: 'data' })).catch(show)`
  t.match(
    run([bundled(source, [])]),
    /^ERR_SKEIN_MODULE_MISSING .*--external:skein.*\nERR_SKEIN_MODULE_MISSING .*--external:classic-level/,
  )
})

t.test('a runtime whose threads have their own clocks, as Bun does, is refused at the start', async (t) => {
  const source = `const { hrtime } = process
    process.hrtime = () => hrtime().map((part, at) => (at === 0 ? part + 60 : part))
    const { connect, createPeer } = await import('skein')
    const show = ({ code, detail }) => console.log(code, detail.what, detail.reason)
    await createPeer({ thread: true }).catch(show)
    const peer = await createPeer({ listen: '127.0.0.1:0' })
    await connect(await peer.invite('worker'), { thread: true }).catch(show)
    await peer.stop()`
  t.equal(run(['--input-type=module', '-e', source]), 'ERR_SKEIN_PRECONDITION runtime unsupported\n'.repeat(2))
})

t.test('the permission model applies to the thread, and a peer says why it cannot use a directory', async (t) => {
  const flags = ['--permission', '--allow-net', '--allow-fs-read=*', '--allow-addons', '--allow-worker', '--no-warnings']
  const start = (dir: string) =>
    `require('skein').createPeer({ thread: true, dir: '${dir}' }).then((peer) => peer.stop(), (error) => console.log(error.message))`
  t.match(run([...flags, '-e', start('forbidden')]), /restricted/)
  t.match(run(['-e', start('forbidden')], flags.join(' ')), /restricted/)
  t.notOk(existsSync(join(cwd, 'forbidden')))
  t.match(run([...flags, '--allow-fs-write=*', '-e', start('allowed')]), /forbids fsync.*start Node without --permission/)
})
