/**
 * Tests whether a Compose service with `build` and `command` but no `image` runs as a container or as a plain process. A new one
 * becomes a container if it has a Dockerfile, a node has Docker, and it or another such service mounts a volume. A running
 * service keeps its driver, and `x-skein-driver` sets one explicitly. Each case ends with the expected driver of each service.
 */
import t from 'tap'
import { loadStack, loadStackText } from '../../../../../../lib/features/stacks/compose/index.js'
import { driverOf } from '../../../../../../lib/model/nodes/driver-abilities.js'
import type { NodeDescription } from '../../../../../../lib/model/nodes/node.js'
import { rejectAccidentalProcess } from '../../../../../../lib/model/spec/built-container.js'
import type { ServiceSpec, TaskTemplate } from '../../../../../../lib/model/spec/service.js'
import { outlineStack } from '../outline-stack.js'

const web = { build: '.', command: 'serve' }
const db = { ...web, volumes: ['data:/data'] }

interface Case {
  readonly services?: object
  readonly files?: Record<string, string>
  readonly drivers?: readonly string[]
  readonly running?: Record<string, TaskTemplate>
}

const cases: readonly (readonly [name: string, testCase: Case, drivers: string])[] = [
  ['a new service', {}, 'docker'],
  ['no Dockerfile', { files: {} }, 'process'],
  ['another Dockerfile', { services: { db: { ...db, build: { dockerfile: 'Db' } } }, files: { Db: 'FROM a' } }, 'docker'],
  ['an inline Dockerfile', { services: { db: { ...db, build: { dockerfile_inline: 'FROM a' } } }, files: {} }, 'docker'],
  ['no volumes', { services: { web } }, 'process'],
  ['no engine', { drivers: ['process'] }, 'process'],
  ['a named driver', { services: { db: { ...db, 'x-skein-driver': 'process' } } }, 'process'],
  ['a running process', { services: { db, web }, running: { s_db: { command: ['serve'] } } }, 'process process'],
  ['a running container', { services: { db: web }, drivers: [], running: { s_db: { image: 's_db' } } }, 'docker'],
  ['new neighbours', { services: { db, web, cron: { command: 'tick' } } }, 'docker docker process'],
  ['a neighbour that runs', { services: { db, web }, running: { s_web: { command: ['serve'] } } }, 'docker process'],
]

for (const [name, testCase, expected] of cases)
  t.test(`\`build\` with a command, and ${name}: ${expected}`, async (t) => {
    const { services = { db }, files = { Dockerfile: 'FROM a' }, drivers = ['docker'], running = {} } = testCase
    const text = JSON.stringify({ services, volumes: { data: {} } })
    const options = {
      stack: 's',
      nodes: async () => [{ description: { drivers } as NodeDescription }],
      services: async () => Object.entries(running).map(([name, task]) => ({ spec: { name, task } })),
    }
    const cwd = t.testdir({ ...files, 'compose.yaml': text })
    for (const stack of [
      await loadStack('compose.yaml', { ...options, cwd }),
      await loadStackText(text, { ...options, files }),
    ]) {
      t.equal(stack.services.map(({ task }) => driverOf(task)).join(' '), expected)
      t.equal(stack.builds.length, expected.split('docker').length - 1)
    }
  })

t.test('`stack config` shows the container, and only a named driver turns it into a process', async (t) => {
  const [full, short] = [{ services: { db }, volumes: { data: {} } }, { services: { db } }]
  const cwd = t.testdir({ Dockerfile: 'FROM a', whole: JSON.stringify(full), short: JSON.stringify(short) })
  const read = async (load: typeof loadStack | typeof outlineStack, file: string) =>
    (await load(file, { stack: 's', cwd })).services[0] as ServiceSpec
  // Without a cluster, `outlineStack` assumes a Docker engine, as `stack config` does, and `loadStack` does not. The file `short`
  // does not declare its volume.
  const [container, plain] = [await read(outlineStack, 'whole'), await read(loadStack, 'whole')]
  t.equal(driverOf(container.task), 'docker')
  t.strictSame(await read(outlineStack, 'short'), plain, 'a file that only a process accepts stays valid')
  t.throws(() => rejectAccidentalProcess(container, plain), /s_db is a container.*x-skein-driver/)
  t.doesNotThrow(() => rejectAccidentalProcess(container, { ...plain, task: { ...plain.task, driver: 'process' } }))
})
