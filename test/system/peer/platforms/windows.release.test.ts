/**
 * Tests the library and the CLI with Node for Windows, under Wine. This shows nothing about NTFS, virus scanners, the console or
 * ssh.exe. `enterLab` enters the tests' sandbox, and is unrelated to `skein lab`, the Raft teaching tool.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { read } from '../../../support/documents.js'
import { enterLab } from '../../../support/engine.js'
import { upInLab } from '../../../support/lab-peer.js'
import { testQueueApp, testRestart } from './apps.js'
import { lacks, onWindows, type Platform } from './platforms.js'

const lab = await enterLab()
const [timeout, skip] = [840_000, lacks('wine')]
t.setTimeout(timeout)

let windows: Platform
t.before(() => {
  if (!skip) windows = onWindows(lab)
})

async function skein(...args: readonly string[]): Promise<string> {
  const { code, output } = await windows.skein(...args)
  if (code !== 0) throw new Error(`skein ${args.join(' ')} exited with ${code}: ${output}`)
  return output
}

/** What `>` writes in Windows PowerShell. */
function utf16(text: string): Uint8Array {
  return Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le')
}

const script = '#!/bin/sh\nexec sleep 900\n'
/** A project as it is written on Windows: with backslashes, CRLF, UTF-16, and a secret's path in the wrong case. */
const shop = {
  'compose.yaml': utf16(String.raw`services:
  web:
    build: { context: .\web, network: host }
    working_dir: /src/bin
    stop_grace_period: 0s
    volumes: ['.\site:/site:ro', './uploads:/uploads']
  api:
    command: [./start.sh]
    working_dir: api\bin
    x-skein-files: .\api
    secrets: [password]
secrets: { password: { file: .\API\Secrets\PASSWORD } }
`),
  'web/Dockerfile': 'FROM busybox\r\nCOPY . /src\r\nUSER 1000\r\nCMD ["./start.sh"]\r\n',
  'web/.dockerignore': 'Dockerfile\r\nbin/*.log\r\n',
  'web/bin/start.sh': script,
  'web/bin/debug.log': '',
  'site/menü/index.html': 'hello',
  'uploads/.gitkeep': '',
  'api/.skeinignore': utf16('*.log\n.skeinignore\n'),
  'api/bin/start.sh': script,
  'api/bin/debug.log': '',
  'api/secrets/password': 'not for the archive',
}

// Starts three instances of the job queue app, kills one, and restarts it. At each stage, every live instance must print new
// jobs.
t.test('the app of queue.md runs', { timeout, skip }, (t) => testQueueApp(t, windows))

t.test('a peer locks its directory and keeps its keys, with and without a drive in the path', { timeout, skip }, async (t) => {
  // Starts a peer twice on the directory. A stored counter must persist, and a second peer must be refused while the first runs.
  for (const dir of ['C:\\José Ω\\state', '/data/skein']) await testRestart(t, windows, 'win32/x64', dir)
})

t.test(
  'skein lab writes its page, and its grader passes a correct Raft and fails the starter code',
  { timeout, skip },
  async (t) => {
    await skein('lab', '--out', 'lab.html')
    t.match(readFileSync(join(windows.project, 'lab.html'), 'utf8'), /^<!doctype html>/i)
    await skein('lab', 'new')
    windows.write({ 'course/right.mjs': utf16(read('test/data/rafts/ticking.mjs')) })
    t.match(await windows.skein('lab', 'check', 'raft.mjs', '--seeds', '1'), { code: 1, output: /leader/ })
    t.match(await windows.skein('lab', 'check', 'course\\right.mjs', '--seeds', '1'), { code: 0 })
  },
)

t.test('commands that do not work on Windows suggest WSL', { timeout, skip }, async (t) => {
  for (const command of ['demo --script', 'server add root@127.0.0.1', 'server install', 'up --docker engine.sock'])
    t.match(await windows.skein(...command.split(' ')), { output: /^✖.* does not work on Windows.*WSL/m }, command)
})

t.test('a client deploys to a Linux node through a context, and backs it up', { timeout, skip }, async (t) => {
  const peer = await upInLab(await lab.sharedEngine(), 'm1')
  t.teardown(() => peer.end('SIGTERM'))
  t.match(await skein('context', 'add', 'prod', String(peer.invite?.manager)), /C:\\users\\.*\\.config\\skein\\contexts.json/)
  await skein('context', 'use', 'prod')

  await skein('backup', '--to', 'file:///C:/backups')
  await skein('backups', 'schedule', `file://${lab.dir()}`)

  windows.write(shop)
  await skein('deploy', '--yes')
  const modesIn = async (task: string, folders: string): Promise<string[]> =>
    (await skein('task', 'exec', task, '--', 'sh', '-c', `stat -c '%a %n' $(find ${folders} | sort)`)).split('\n')
  // Windows has no execute bits, yet scripts must arrive executable. Ignored files and the secret must not be uploaded.
  t.same(await modesIn('shop_api.1', '..'), ['755 ..', '755 ../bin', '755 ../bin/start.sh', '755 ../secrets'])
  await skein('task', 'exec', 'shop_web.1', '--', 'touch', '/uploads/photo')
  t.same(await modesIn('shop_web.1', '/site /src'), [
    '755 /site',
    '755 /site/menü',
    '644 /site/menü/index.html',
    '755 /src',
    '755 /src/bin',
    '755 /src/bin/start.sh',
  ])

  windows.write({ 'cluster.backup': 'an earlier backup' })
  await skein('backup', 'cluster.backup')
  await skein('restore', 'cluster.backup', '--dir', '.\\restored')
  t.ok(existsSync(join(windows.project, 'restored/identity.json')))
  t.match(await windows.skein('docker-socket', 'docker.sock'), { output: /^✖.*WSL/m })
})
