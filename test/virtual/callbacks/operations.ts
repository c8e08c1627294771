/**
 * The rows for deploys, uploads, volumes, backups, stack files and servers in the matrix that tests how skein handles bugs in an
 * app's callbacks (see `table.ts`).
 *
 * In each row, `faulty` wraps a correct callback with the mistake under test, such as throwing or never resolving. `outcomes`
 * gives the expected result for each mistake: works (the default), warns, fails, waits, or stalls (waits with a warning). `named`
 * matches a message that identifies the callback.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { Readable } from 'node:stream'
import { targetOutage, withOutageRetries } from '../../../lib/features/backup/off-site/outages.js'
import { imagesClient } from '../../../lib/features/images/client.js'
import { interpolate, loadEnvFile, loadStack } from '../../../lib/features/stacks/compose/index.js'
import { removeServers } from '../../../lib/frontends/servers/index.js'
import type { Peer } from '../../../lib/index.js'
import { FileHost } from '../file-hosts.js'
import { clock, freshDir } from '../support.js'
import { all, awaited, badResult, type Cell, cancelling, type Outcomes, type Row, synchronous, whenThrowing } from './table.js'

const web = { name: 'web', task: { command: ['sleep'] }, update: { monitorMs: 0 } }
const stackText = JSON.stringify({ services: { web: { command: 'sleep' } } })

function dirWith({ t }: Cell, files: Record<string, string>): string {
  const dir = freshDir(t)
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text, { mode: 0o755 })
  return dir
}

const stackOf = (cell: Cell) => ({ name: 'shop', file: join(dirWith(cell, { 'stack.yml': stackText }), 'stack.yml') })

/** A row that runs `use` on a new peer. `covers` names the public callbacks that it stands for, of which the first is tested. */
function onPeer(covers: string[], named: RegExp, outcomes: Outcomes, use: (peer: Peer, cell: Cell) => Promise<unknown>): Row {
  return { covers, named, outcomes, run: async (cell) => await use(await cell.startPeer(), cell) }
}

/** A row that runs on a peer with a volume named `data`. */
function onVolume(covers: string[], named: RegExp, use: (peer: Peer, cell: Cell) => Promise<unknown>): Row {
  async function run(cell: Cell): Promise<void> {
    const host = new FileHost(cell.t)
    const peer = await cell.startPeer({ dir: freshDir(cell.t), drivers: [host.driver()] })
    const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const
    await peer.services.create(
      { ...web, task: { image: `registry.test/app@sha256:${'0'.repeat(64)}`, command: ['serve'], mounts } },
      { wait: true },
    )
    host.write('data/rows', 'order')
    await use(peer, cell)
  }
  return { covers, named, outcomes: cancelling, run }
}

/** A stand-in for ssh reports that the server is down, so a removal only forgets it. */
function serverRow(option: string, outcomes: Outcomes): Row {
  async function run(cell: Cell): Promise<void> {
    const { PATH } = process.env
    process.env.PATH = dirWith(cell, { ssh: '#!/bin/sh\necho "Connection refused" >&2\nexit 255\n' }) + delimiter + PATH
    cell.atEnd(() => Object.assign(process.env, { PATH }))
    const targets = ['root@one.invalid']
    const { isApplied, plan } = await removeServers({
      targets,
      context: { connect: '', targets },
      force: true,
      [option]: cell.faulty(() => true),
    })
    assert.deepEqual([isApplied, plan.servers[0]?.target], [true, targets[0]])
  }
  return { covers: [`ChangeOptions.${option}`], named: new RegExp(option), outcomes, run }
}

const needsResult = { ...awaited, ...badResult('fails') }

/**
 * The sets of outcomes: `whenThrowing` covers throws and rejections, and `badResult` a missing (`nothing`) or mistyped result.
 * With `awaited`, an exception fails the operation, and a hang makes it wait. With `synchronous`, an exception or a promise fails
 * it. With `cancelling`, a throw fails it, but a rejection only warns.
 */
export const operationRows: readonly Row[] = [
  onPeer(['DeployOptions.confirm'], /not confirmed/, needsResult, async (peer, cell) => {
    await peer.stacks.deploy(stackOf(cell), { confirm: cell.faulty(() => true) })
    assert.equal((await peer.services.get('shop_web')).running, 1)
  }),
  onPeer(['RemoveStackOptions.confirm'], /not confirmed/, needsResult, async (peer, cell) => {
    await peer.stacks.deploy(stackOf(cell))
    await peer.stacks.remove('shop', { confirm: cell.faulty(() => true) })
    assert.deepEqual((await peer.services.list()).items, [])
  }),
  onPeer(['LongCall.onProgress', 'RestoreVolumesOptions.onProgress'], /onProgress/, whenThrowing('warns'), async (peer, cell) => {
    await peer.stacks.deploy(stackOf(cell), { onProgress: cell.faulty() })
    assert.equal((await peer.services.get('shop_web')).running, 1)
  }),
  onPeer(
    ['SendOptions.onProgress', 'TransferOptions.onProgress', 'BuildOptions.onProgress'],
    /onProgress/,
    cancelling,
    (peer, cell) =>
      peer.services.sendFiles(
        { ...web, task: { ...web.task, files: dirWith(cell, { page: 'hello' }) } },
        { onProgress: cell.faulty() },
      ),
  ),
  onPeer(
    ['Services.update(change)'],
    /services\.update/,
    { ...synchronous, ...badResult('fails') },
    async ({ services }, { faulty }) => {
      await services.create(web)
      await services.update(
        'web',
        faulty((spec: object) => ({ ...structuredClone(spec), labels: { a: 'b' } })),
      )
      assert.equal((await services.get('web')).spec.labels?.a, 'b')
    },
  ),
  onVolume(['TransferCall.onProgress', 'DrainCall.onProgress'], /onProgress/, (peer, { faulty }) =>
    all(peer.volumes.export('data', { onProgress: faulty() })),
  ),
  onPeer(['WarningOptions.onWarning'], /onWarning/, whenThrowing('warns'), ({ services }, { faulty }) =>
    services.create(
      { ...web, mode: { replicas: 1 }, autoscale: { min: 1, max: 2, queue: { name: 'mail', target: 1 } } },
      { onWarning: faulty() },
    ),
  ),
  onVolume(['ExportCall.onBytes'], /onBytes/, (peer, { faulty }) => all(peer.volumes.export('data', { onBytes: faulty() }))),
  onVolume(['ImportCall.onBytes'], /onBytes/, async ({ volumes }, { faulty }) =>
    volumes.import('other', Readable.from(await all(volumes.export('data'))), { onBytes: faulty() }),
  ),
  onVolume(
    ['BackupOptions', 'ExportCall', 'ImportCall', 'RestoreRunOptions', 'StackMoveOptions'].map((owner) => `${owner}.onWarning`),
    /onWarning/,
    (peer, { faulty }) => all(peer.backup({ passphrase: 'correct horse battery', onWarning: faulty() })),
  ),
  {
    covers: ['BuildOptions.onOutput'],
    named: /onOutput/,
    outcomes: cancelling,
    run(cell) {
      const methods: string[] = []
      const call = async (method: string) => methods.push(method) && { lines: ['step 1'], next: 1, end: {} }
      cell.atEnd(() => assert.equal(methods.at(-1), 'builds.end'))
      const context = dirWith(cell, { Dockerfile: 'FROM scratch' })
      return imagesClient({ call } as never).images.build({ image: 'app', context }, { onOutput: cell.faulty() })
    },
  },
  {
    covers: ['BackupRunOptions.onRetry'],
    named: /onRetry/,
    outcomes: cancelling,
    run({ faulty }) {
      let tries = 0
      const list = async () => (tries++ === 0 ? Promise.reject(targetOutage('bucket', 'is down')) : [])
      return withOutageRetries({ list } as never, clock, faulty()).list('')
    },
  },
  {
    covers: ['LoadStackOptions.read'],
    named: /the option read/,
    outcomes: needsResult,
    async run({ faulty }) {
      const read = faulty((file: string) => Buffer.from(file.endsWith('.yml') ? stackText : ''))
      assert.equal((await loadStack('stack.yml', { stack: 'shop', read })).services.length, 1)
    },
  },
  {
    covers: ['loadEnvFile(options).read'],
    named: /the option read/,
    outcomes: needsResult,
    run: async ({ faulty }) =>
      assert.equal((await loadEnvFile('.env', { env: {}, read: faulty(() => Buffer.from('A=b')) })).vars.A, 'b'),
  },
  ...['nodes', 'services'].map(
    (option): Row => ({
      covers: [`LoadStackOptions.${option}`, `LoadStackTextOptions.${option}`],
      named: new RegExp(`${option}: expected`),
      outcomes: needsResult,
      run(cell) {
        const text = JSON.stringify({
          services: { web: { build: '.', command: 'serve', volumes: ['data:/data'] } },
          volumes: { data: {} },
        })
        const cwd = dirWith(cell, { 'stack.yml': text, Dockerfile: 'FROM scratch' })
        const lists = { nodes: async () => [], services: async () => [], [option]: cell.faulty(() => []) }
        return loadStack('stack.yml', { stack: 'shop', cwd, ...lists })
      },
    }),
  ),
  {
    covers: ['interpolate(variables)'],
    named: /interpolate: variables/,
    outcomes: synchronous,
    run: ({ faulty }) =>
      interpolate(
        '$A',
        faulty(() => 'b'),
      ),
  },
  serverRow('confirm', { ...awaited, nothing: 'fails' }),
  serverRow('onProgress', cancelling),
  serverRow('onContext', awaited),
]
