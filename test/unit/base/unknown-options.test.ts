/** Tests which unknown options warn and which are refused. cluster/misspelt-options tries every public function. */
import t, { type Test } from 'tap'
import { warnOfUnknownOptions } from '../../../lib/base/values/unknown-options.js'
import { checkOptionNames } from '../../../lib/frontends/servers/options/names.js'
import { MemoryStorage } from '../../../lib/raft/core/index.js'
import { Raft } from '../../../lib/raft/raft.js'

const refusal = (option: string) => ({ code: 'ERR_SKEIN_INVALID_OPTION', detail: { option } })

function captureWarnings(t: Test): string[] {
  const warnings: string[] = []
  t.capture(process, 'emitWarning', (warning: unknown) => void warnings.push(String(warning)))
  return warnings
}

async function openRaft(t: Test, more: object): Promise<Raft<Uint8Array, void>> {
  const codec = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
  const stateMachine = { codec, apply() {}, snapshot: () => [], async restore() {} }
  const transport = { send: () => true, sendSnapshotPiece: async () => new Uint8Array(0) }
  const raft = await Raft.open({ id: 1, clusterId: 'group', stateMachine, transport, ...more })
  t.teardown(() => raft.stop())
  return raft
}

t.test('an unknown option warns once, and names the nearest one', async (t) => {
  const warnings = captureWarnings(t)
  const options: Record<string, unknown> = { limit: 1, lmiit: 1, colour: 1, absent: undefined, shared: 1 }
  for (const _ of [1, 2]) warnOfUnknownOptions('list', options, ['limit', 'signal'], { ignored: ['shared'] })
  t.same(warnings, [
    'list: unknown option lmiit is ignored; did you mean limit? known options: limit, signal',
    'list: unknown option colour is ignored; known options: limit, signal',
  ])
})

t.test("the call's onWarning takes the warning", async (t) => {
  const [warnings, heard] = [captureWarnings(t), [] as unknown[]]
  checkOptionNames('removeServers', { forc: true, onWarning: (...args: unknown[]) => heard.push(args) })
  t.match(heard, [[/did you mean force\?/, { code: 'option' }]])
  t.same(warnings, [])
})

t.test('a near miss that would lose data is refused', async (t) => {
  for (const option of ['dataDir', 'data_dir', 'directory', 'dbPath', 'storageDir', 'Dir', 'dri', 'dirr'])
    await t.rejects(openRaft(t, { [option]: 'data' }), refusal(option), option)
  t.throws(() => new MemoryStorage({ hardstate: {} } as object), refusal('hardstate'))
  t.throws(() => checkOptionNames('removeServers', { purge: true, confrim: () => false }), refusal('confrim'))
})

t.test('a near miss that would repeat a write is refused', async (t) => {
  const raft = await openRaft(t, {})
  for (const option of ['requestID', 'request_id', 'reqId', 'idempotencyKey'])
    await t.rejects(raft.apply(Uint8Array.of(1), { [option]: 'a' }), refusal(option), option)
})

t.test('a key that is no near miss, or stands beside the right option, only warns', async (t) => {
  const warnings = captureWarnings(t)
  const raft = await openRaft(t, { certDir: 'certs', tickMS: 5 })
  raft.start()
  await t.rejects(raft.apply(Uint8Array.of(1), { requestId: 'a', requestID: 'a' } as object), { code: 'ERR_SKEIN_NOT_LEADER' })
  t.match(warnings, [/^Raft.open: .* certDir/, /did you mean tickMs/, /^Raft.apply: .* requestID/])
  t.equal(warnings.length, 3)
})

t.test('a word that has a meaning of its own is not refused as a near miss', async (t) => {
  const warnings = captureWarnings(t)
  const raft = await openRaft(t, { location: 'eu', path: '/raft' })
  raft.start()
  const context: object = { request: {}, requester: 'ann', requestIp: '127.0.0.1' }
  await t.rejects(raft.apply(Uint8Array.of(1), context), { code: 'ERR_SKEIN_NOT_LEADER' })
  checkOptionNames('removeServers', { purge: true, confirmed: true })
  t.match(warnings, [
    /location .* did you mean dir/,
    /path .* did you mean dir/,
    /request /,
    /requester/,
    /requestIp/,
    /confirmed/,
  ])
})

t.test('an option that has been reported is not looked up again', async (t) => {
  captureWarnings(t)
  const known = ['limit']
  const searches = t.capture(known as { map: typeof known.map }, 'map', known.map)
  const call = () =>
    warnOfUnknownOptions<Record<string, unknown>>('loop', { trace: 1 }, known, { harm: { limit: 'all is read' } })
  call()
  t.not(searches().length, 0)
  call()
  t.same(searches(), [])
})
