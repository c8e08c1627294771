/**
 * Tests the audit log: which entries a full log evicts, that entries leak no secrets, and how refused calls are batched.
 *
 * The log holds `auditEntriesMax` entries. Each namespace's changes form one group, and its refusals another. A group keeps
 * `auditShare` entries until they are the oldest of all, so a flood in one group does not erase the others.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { describeCall, describeRejection } from '../../../../lib/control/manager/audit/describe.js'
import { RejectionRecorder } from '../../../../lib/control/manager/audit/rejections.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { type AuditFacts, auditEntriesMax, auditShare } from '../../../../lib/model/tenants/audit.js'
import type { Principal } from '../../../../lib/protocol/contract/principal.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'

const entry = { by: 'key shop/ci', from: '10.0.0.9', action: 'services.scale', name: 'web', detail: '' }
const key = { id: 'k', name: 'ci', role: 'deployer', namespace: 'shop' } as const
const principal: Principal = { role: 'key', key, name: entry.by, from: entry.from }

function add(tables: Tables, count: number, fieldsOf: (at: number) => Partial<AuditFacts>): void {
  const entries = Array.from({ length: count }, (_, at) => ({ ...entry, ...fieldsOf(at) }))
  const index = tables.version + 1
  applyCommand(tables, { requestId: String(index), atMs: 0, by: 'leader', ops: [{ op: 'audit.add', entries }] }, index)
}

t.test(
  'a flood evicts only entries of its own kind, and a replica that starts from a snapshot evicts the same ones',
  async (t) => {
    const tables = new Tables()
    const sizeOf = (namespace?: string) => [...tables.audit.after(0, namespace)].length
    add(tables, 500, () => ({ namespace: 'blog' }))
    add(tables, 7, () => ({ namespace: 'shop' }))
    add(tables, auditEntriesMax, () => ({ namespace: 'shop', error: 'ERR_SKEIN_FORBIDDEN' }))
    t.same([sizeOf(), sizeOf('blog')], [auditEntriesMax, 500])
    t.equal([...tables.audit.after(0, 'shop')].filter(({ error }) => error === undefined).length, 7)

    const replica = await tablesFromChunks(
      (async function* () {
        yield* snapshotChunks(tables)
      })(),
    )
    for (const each of [tables, replica]) add(each, auditEntriesMax, (at) => ({ namespace: `n${at % 250}` }))
    t.ok(Buffer.concat([...snapshotChunks(tables)]).equals(Buffer.concat([...snapshotChunks(replica)])))
    t.same(
      [sizeOf(), sizeOf('n0')],
      [auditEntriesMax, auditEntriesMax / 250],
      'once all groups are within their share, the oldest entries are evicted',
    )
    t.ok(auditEntriesMax / 250 < auditShare)
  },
)

t.test("a task that is given by its id is recorded with its service's name, within the caller's namespace", async (t) => {
  const tables = new Tables()
  const record = { id: 'job000000000', namespace: 'shop', spec: { name: 'backfill' } }
  Object.assign(tables, { service: (id: string) => (id === record.id ? record : undefined) })
  const attach = { ref: 'job000000000.1.0', request: { type: 'attach' } }
  t.match(describeCall(tables, 'tasks.exec', attach, principal, 'shop'), { name: attach.ref, detail: /^service backfill$/ })
  t.equal(describeCall(tables, 'tasks.exec', attach, principal, 'blog').detail, '')
})

t.test('an entry contains no secret value that the caller sent', async (t) => {
  const secret = 'hunter2'
  const spec = { name: 'web', task: { image: 'nginx', env: { A: secret }, command: [secret] } }
  // Columns: the method, its parameters, and the entry's expected `name` and `detail`.
  const calls = [
    ['services.create', { spec }, 'web', 'image nginx'],
    ['secrets.create', { name: 'key', data: secret }, 'key', ''],
    ['kv.put', { key: secret, value: secret }, '', ''],
    ['registries.login', { registry: `me:${secret}@example.com`, password: secret }, 'example.com', ''],
    ['tasks.exec', { ref: 'db.1', request: { command: ['psql', secret] } }, 'db.1', 'program psql'],
    ['tasks.exec', { ref: 'db.1', request: { command: [`PASSWORD=${secret} psql`] } }, 'db.1', 'program PASSWORD'],
    ['services.remove', null, '', ''],
  ] as const
  for (const [action, params, name, detail] of calls)
    t.strictSame(describeCall(new Tables(), action, params, principal, 'shop'), {
      ...entry,
      action,
      name,
      detail,
      namespace: 'shop',
    })

  const invalidSpec = new SkeinError('ERR_SKEIN_INVALID_SPEC', secret, { path: 'task.env', got: secret })
  const rejection = (head: Parameters<typeof describeRejection>[3], error: Error) =>
    describeRejection(new Tables(), 'services.create', { spec }, head, error)
  t.match(rejection({ principal }, invalidSpec), { detail: /^image nginx, task.env$/, error: invalidSpec.code })
  t.equal(
    rejection({ principal: { role: 'operator' } }, invalidSpec),
    undefined,
    'an invalid spec from an operator is not audited',
  )
  const forbidden = new SkeinError('ERR_SKEIN_FORBIDDEN', '', { role: 'deployer', verb: '' })
  t.match(rejection({ principal, namespace: 'blog' }, forbidden), { namespace: 'shop', detail: /namespace blog/ })
})

t.test('a flood of refusals takes few commands, and every refusal is counted', async (t) => {
  const clock = new ManualClock()
  const reports: (readonly AuditFacts[])[] = []
  const call = async (_: string, { entries }: { entries: AuditFacts[] }) => void reports.push(entries)
  const rejections = new RejectionRecorder({ clock, logger: silentLogger, control: { call: call as never } })
  const added = Array.from({ length: 10_000 }, (_, at) =>
    rejections.add({ ...entry, by: `key ${at % 200}`, name: `s${at}`, error: 'E' }),
  )
  await added[0]
  clock.advance(50)
  await Promise.all(added)
  rejections.stop()
  // The first refusal is written at once. The next batch names 50 callers, each with 10 entries and one that counts the rest. One
  // more entry counts all other callers.
  t.same(
    reports.map(({ length }) => length),
    [1, 50 * 11 + 1],
  )
  t.equal(
    reports.flat().reduce((sum, { count = 1 }) => sum + count, 0),
    10_000,
  )
})
