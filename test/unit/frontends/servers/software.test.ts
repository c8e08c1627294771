/**
 * Tests which Node and which Docker `skein server` installs on a host. `freshServer(n)` describes a host without skein, and
 * `afterInstall(work)` a host after its planned work.
 */
import t from 'tap'
import { dockerState } from '../../../../lib/frontends/servers/inspect.js'
import { outdatedFiles, withLiveRestore } from '../../../../lib/frontends/servers/install.js'
import {
  folderOf,
  type NodeOptions,
  nodeSource,
  nodeWarnings,
  pinnedNode,
} from '../../../../lib/frontends/servers/node-source.js'
import { planServers, type ServerWork } from '../../../../lib/frontends/servers/plan.js'
import { serverPaths } from '../../../../lib/frontends/servers/unit.js'
import { passedEndOfLife } from '../../../../lib/model/nodes/node-releases.js'
import { afterInstall, freshServer, planInputOf } from './server-info.js'

const pin = pinnedNode.version
const file = { node: '/n.tgz', nodeSha256: 'f'.repeat(64) }

/** A host with these versions of the system's Node and of the Node in skein's folder. An empty string means none. */
function host(system: string, installed = '', current = `0.7.0-a-node-${installed}`) {
  const nodes = [
    { version: system, path: '/usr/bin/node' },
    { version: installed, path: `/opt/skein/${current}/bin/node` },
  ]
  return freshServer(1, {
    platform: 'Linux aarch64',
    current: installed ? current : undefined,
    nodes: nodes.filter(({ version }) => version),
  })
}

t.test('Node is the given file, the newest on the server, or the pinned download, and a second run keeps it', async (t) => {
  // Columns: a name, the host, the expected source, and the user's options. A source is `copy` (of a Node on the host),
  // `download` or `file`, followed by Node's version or the start of the file's checksum.
  const cases: readonly (readonly [string, ReturnType<typeof host>, string, NodeOptions?])[] = [
    ['the oldest usable', host('26.0.0'), 'copy 26.0.0'],
    ['too old', host('24.22.3'), `download ${pin}`],
    ['a download by 0.10.0', host('', '24.22.3'), `download ${pin}`],
    ['a file', host('27.0.0'), 'file ffffffffff', file],
    ['a mirror', host('26.1.0', '26.1.0'), `download ${pin}`, { nodeMirror: 'https://m.example' }],
    ['apt has patched it', host('27.1.0', '27.0.0'), 'copy 27.1.0'],
    ['a download by 0.6.0', host('', '26.10.0', '0.6.0-a'), `download ${pin}`],
    ['no downgrade to the system Node', host('26.0.0', '26.1.0'), `download ${pin}`],
    ['a copy of the system Node needs no network', host('26.1.0', '26.1.0'), 'copy 26.1.0'],
    ['an earlier file wins a tie', host('27.0.0', '27.0.0', '0.6.9-a-node-ffffffffff'), 'copy ffffffffff'],
    ['an earlier file needs no network', host('', '26.1.0', '0.6.9-a-node-ffffffffff'), 'copy ffffffffff'],
  ]
  for (const [name, info, expected, o = {}] of cases) {
    const { type, label, version = '27.0.0' } = nodeSource(info, o)
    t.equal(`${type} ${label}`, expected, name)
    const folder = folderOf('0.7.0-a', info, o)
    const after = host(info.nodes.find(({ path }) => path === '/usr/bin/node')?.version ?? '', version, folder)
    t.strictSame([folderOf('0.7.0-a', after, o), folderOf('0.7.0-a', after, {})], [folder, folder], `${name}, again`)
  }
  t.match(nodeSource(host(''), {}), {
    from: `https://nodejs.org/dist/v${pin}/node-v${pin}-linux-arm64.tar.gz`,
    sha256: pinnedNode.arm64,
  })
})

t.test('an old Node gets a warning, and is still installed', async (t) => {
  t.strictSame(
    ['20.1.0', '21.1.0', '22.1.0', '25.1.0', '26.1.0', '27.1.0', '40.0.0', 'x'].map((each) =>
      passedEndOfLife(each, Date.UTC(2031, 0)),
    ),
    ['2026-04-30', '2024-06-01', '2027-04-30', '2026-06-01', '2029-04-30', '2030-04-30', undefined, undefined],
  )
  t.strictSame(
    ['20.19.0', '24.1.0', '26.1.0', pin].map((each) => nodeWarnings(each, Date.UTC(2026, 3, 30)).length),
    [0, 0, 1, 0],
  )
  t.match(planServers(planInputOf([host('26.0.0')])), {
    problems: { length: 0 },
    notes: [/Node 26.0.0 is out of date/],
  })
})

t.test('a systemd unit is outdated if its text differs from what this release writes', async (t) => {
  const work = planServers(planInputOf([freshServer(1)])).works[0] as ServerWork
  const unit = serverPaths.unit('skein.service')
  const edited = (from: string, to: string) =>
    afterInstall({ ...work, files: { ...work.files, [unit]: work.files[unit]?.replace(from, to) ?? '' } })
  t.strictSame(outdatedFiles(edited('--name h1', '--name h1 --label a=b'), work.folder), [])
  t.strictSame(outdatedFiles(edited('OOMPolicy=continue\n', ''), work.folder), [unit])
})

t.test('live-restore is merged into an existing Docker config, and never overrides an explicit setting', async (t) => {
  t.strictSame(JSON.parse(withLiveRestore('') ?? ''), { 'live-restore': true })
  t.strictSame(JSON.parse(withLiveRestore('{"mtu":1400}') ?? ''), { mtu: 1400, 'live-restore': true })
  for (const text of ['{"live-restore":false}', '{', '[]', 'null', '1']) t.equal(withLiveRestore(text), undefined, text)
})

t.test('Docker counts as missing only if no other engine, such as a snap, is present', async (t) => {
  // What the host reported: the group of Docker's socket, the paths of dockerd and of a Docker snap, and the systemd state. The
  // result `foreign` is an engine that skein cannot use.
  const none = { dockerGroup: '', dockerd: '', dockerSnap: '', dockerState: 'inactive\n' }
  const [dockerGroup, dockerd, dockerSnap] = ['docker\n', '/usr/sbin/dockerd\n', '/snap/bin/docker\n']
  const cases = [
    [{}, 'missing'],
    [{ dockerd }, 'stopped'],
    [{ dockerd, dockerGroup }, 'stopped'],
    [{ dockerGroup, dockerState: 'active\n' }, 'running'],
    [{ dockerGroup }, 'foreign'],
    [{ dockerSnap }, 'foreign'],
    [{ dockerd, dockerGroup: 'root\n' }, 'foreign'],
  ] as const
  for (const [found, state] of cases) t.equal(dockerState({ ...none, ...found }), state, JSON.stringify(found))
})
