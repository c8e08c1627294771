/** Tests the `skein volume snapshot` commands. The API calls a snapshot a "copy". */
import t from 'tap'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const snapshot = { id: 's1', kind: 'copy', nodeName: 'h2', volumes: ['db'], sizeBytes: 1024, takenAt: new Date(0) }

/** Runs `skein volume LINE` in this process against a stub of the volumes API. */
async function outcomeOf(line: string) {
  const calls: unknown[] = []
  const volumes = {
    async copy(name: string, { to, wait }: { to?: string; wait: boolean }) {
      calls.push([name, to, wait])
      return { ...snapshot, to: 'h2', phase: wait ? 'done' : 'copying', totalBytes: 0 }
    },
    move: async (name: string, to: string) => ({
      id: 'm1',
      kind: 'move',
      volumes: [name],
      from: 'h1',
      to,
      phase: 'done',
      totalBytes: 0,
    }),
    copies: async () => ({ items: [snapshot, { ...snapshot, id: 's2', volumes: ['files'] }], version: 1, stale: false }),
    discard: async (id: string) => void calls.push(id),
  }
  const deps = fakeDeps({
    connect: async (url, o) => Object.defineProperty(await fakeDeps().connect(url, o), 'volumes', { value: volumes }),
  })
  return { code: await run(deps, `volume ${line}`), out: deps.out(), err: deps.err(), calls }
}

t.test('each snapshot command calls the API and prints its result', async (t) => {
  for (const [name, args, out, calls] of [
    ['create', 'db --to h2', '✔ db: snapshot created on h2, as s1\n', [['db', 'h2', true]]],
    ['create', 'db --detach=true', 'the snapshot of db to h2 is copying\n', [['db', undefined, false]]],
    ['ls', '-q', 's1\ns2\n', []],
    ['list', 'db -q', 's1\n', []],
    ['rm', 's1 s2', 's1\ns2\n', ['s1', 's2']],
    ['remove', 's1', 's1\n', ['s1']],
  ] as const)
    t.strictSame(await outcomeOf(`snapshot ${name} ${args}`), { code: 0, out, err: '', calls }, `${name} ${args}`)
})

t.test('a removed command names its replacement', async (t) => {
  for (const [removed, name] of Object.entries({ copy: 'create', copies: 'ls', discard: 'rm' }))
    t.match(await outcomeOf(`${removed} db`), { code: 2, err: `skein volume snapshot ${name}` })
})

t.test('a missing argument is a usage error', async (t) => {
  for (const line of ['snapshot', 'snapshot create', 'snapshot rm']) t.equal((await outcomeOf(line)).code, 2, line)
})

t.test('help and completion know the snapshot commands', async (t) => {
  t.match((await outcomeOf('snapshot --help')).out, 'a full copy')
  for (const shell of ['bash', 'zsh', 'fish']) {
    const deps = fakeDeps()
    await run(deps, `completion ${shell}`)
    t.match(deps.out(), /'skein volume snapshot'.*'create ls rm pin unpin help'/, shell)
    t.match(deps.out(), /'skein volume snapshot create -'.*--to --pin --detach/, shell)
  }
})

t.test('moving a host directory warns that earlier backup files are outdated, and moving a named volume does not', async (t) => {
  t.match((await outcomeOf('move /srv/up@web.1 --to h2')).err, /an earlier file restores the outdated directory on h1/)
  t.equal((await outcomeOf('move db --to h2')).err, '')
})
