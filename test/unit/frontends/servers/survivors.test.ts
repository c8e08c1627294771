/** Tests which servers a rebuild resumes, takes over or refuses. The servers' shells are fakes. */
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import t from 'tap'
import type { InspectedServer } from '../../../../lib/frontends/servers/inspect.js'
import {
  checkTakeover,
  findResumed,
  type Member,
  returnInnerData,
  unusedDataWarnings,
  withSurvivors,
} from '../../../../lib/frontends/servers/survivors.js'

const request = { url: 'file:///backups', isRehearsal: false }
const managers = ['10.0.0.1:7470', '10.0.0.2:7470', '10.0.0.3:7470']

/** @param output What each shell command prints. The check of addresses prints those that do not respond. */
function member(
  number: number,
  role: string,
  { isActive = true, cluster = 'old', output = managers.join('\n'), ...rest } = {},
): Member {
  const identity = { cluster, node: `id${number}`, name: `h${number}`, role, address: `10.0.0.${number}:7470` }
  const info = { target: `h${number}`, dir: '/var/lib/skein', identity, unit: { isActive }, interfaces: [`10.0.0.${number}`] }
  return { info, shell: { run: async () => output }, cluster, managers, marker: undefined, ...rest } as unknown as Member
}

t.test(
  "only servers of the backup's cluster without a quorum are taken over, and no refusal advises deleting data",
  async (t) => {
    const table: readonly [members: Member[], hasQuorum: boolean, isRehearsal: boolean, refusal: RegExp | undefined][] = [
      [[member(4, 'worker')], false, false, undefined],
      [[member(1, 'manager')], false, false, undefined],
      [[member(1, 'manager', { isActive: false, output: managers.slice(1).join('\n') })], true, false, undefined],
      [[member(1, 'manager')], true, false, /still has a quorum/],
      [[member(4, 'worker', { output: '10.0.0.1:7470' })], false, false, /manager at 10.0.0.2:7470 still responds/],
      [[member(1, 'manager', { output: '' })], false, false, /manager at 10.0.0.2:7470 still responds/],
      [[member(4, 'worker')], false, true, /A test restore never takes over/],
      [[member(4, 'worker'), member(5, 'worker', { cluster: 'other' })], false, false, /other, which did not write this backup/],
    ]
    for (const [members, hasQuorum, isRehearsal, refusal] of table) {
      const facts = { cluster: 'old', requested: { ...request, isRehearsal }, servers: members }
      const message = await checkTakeover(members, facts, async () => hasQuorum).then(() => '', String)
      t.match(message, refusal ?? /^$/)
      t.notMatch(message, /purge|delete/)
    }
  },
)

t.test('one manager that is cut off does not speak for the others', async (t) => {
  const servers = [1, 2, 3].map((number) => member(number, 'manager'))
  const facts = { cluster: 'old', requested: request, servers }
  await t.rejects(
    checkTakeover(servers, facts, async ({ info }) => info.target !== 'h1'),
    /still has a quorum/,
  )
})

t.test('a survivor does not join a test restore that an earlier command has begun', async (t) => {
  const servers = [member(4, 'worker')]
  const facts = { cluster: 'old', requested: request, servers, isOfRehearsal: true }
  await t.rejects(
    checkTakeover(servers, facts, async () => false),
    /A test restore never takes over/,
  )
})

t.test("a survivor's data is reported if an earlier attempt has restored it elsewhere", async (t) => {
  const saved = Object.entries({ kept: 'h2', late: 'h2', lost: 'h1' }).map(([name, nodeName]) => ({
    name,
    binding: name,
    nodeName,
  }))
  const volumes = { get: async (name: string) => ({ nodeName: name === 'kept' ? 'h2' : 'new' }) }
  t.match(await unusedDataWarnings({ namespace: () => ({ volumes }) } as never, saved as never, ['h2'], undefined), {
    length: 1,
    0: /^late is in use on new, .* `skein volume bind late h2`$/,
  })
})

t.test('a restored cluster is resumed unless it has its own backups, and has lost most of its managers', async (t) => {
  const founder = { ...member(1, 'manager'), marker: { ...request, run: 'first' } }
  for (const [members, hasBackups, hasQuorum, isResumed] of [
    [[founder], false, false, true],
    [[founder], true, true, true],
    [[founder, member(2, 'manager')], true, false, true],
    [[founder, member(4, 'worker')], true, false, false],
  ] as const)
    t.equal(
      await findResumed(
        members,
        request,
        async () => hasBackups,
        async () => hasQuorum,
      ),
      isResumed ? founder : undefined,
    )
})

t.test('a repeated command recognises a survivor by its old directory', async (t) => {
  const asides = ['older', 'old'].map((cluster) => `${JSON.stringify({ cluster, node: 'id', name: `of-${cluster}` })}\0`).join('')
  const servers: InspectedServer[] = [
    member(1, 'manager'),
    member(2, 'worker', { cluster: 'new', output: asides }),
    member(3, 'worker', { cluster: 'new', output: '\0' }),
  ]
  t.match(
    (await withSurvivors(servers, 'old')).map(({ info }) => info.survivor ?? 'none'),
    [{ name: 'h1', isMember: true }, { name: 'of-old', isMember: false }, 'none'],
  )
})

t.test('bound directories in the old data directory return whole', { skip: process.platform !== 'linux' }, async (t) => {
  const old = { 'identity.json': '', apps: { shop: { 'a.db': '', cache: { b: '' } }, other: { c: '' } } }
  const dir = `${t.testdir({ skein: {}, 'skein.removed-id': old })}/skein`
  // `runuser` needs root.
  const run = async (script: string, { args }: { args: string[] }) =>
    execFileSync('sh', ['-ec', `runuser() { shift 3; "$@"; }; ${script}`, 'sh', ...args])
  const server = { shell: { run }, info: { dir, survivor: { node: 'id' } } } as unknown as InspectedServer
  const bindings = ['apps/shop/cache@shop_cache.1', 'apps/shop@shop_db.1', 'gone@shop_web.1'].map((each) => `${dir}/${each}`)
  for (const _attempt of [1, 2]) {
    await returnInnerData(server, ['shop_db', ...bindings])
    t.same(readdirSync(dir, { recursive: true }).sort(), [
      'apps',
      'apps/shop',
      'apps/shop/a.db',
      'apps/shop/cache',
      'apps/shop/cache/b',
    ])
  }
})
