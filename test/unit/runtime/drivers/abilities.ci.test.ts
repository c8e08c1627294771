/**
 * Tests driver abilities: the features, such as `images` or `mounts`, that a task driver declares. They decide which tasks it may
 * run, and how a stack file is read for it. `declarationsOf` lists them for a node's record, unless they are the defaults for the
 * driver's name. A custom driver that declares nothing is assumed to run containers as Docker does.
 *
 * `store` lets the leader build images and inspect volumes through the driver. A `remote` driver runs tasks in another system,
 * such as Kubernetes.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { ReferencedFiles } from '../../../../lib/features/stacks/compose/source/referenced-files.js'
import { Variables } from '../../../../lib/features/stacks/compose/source/variables.js'
import { parseStack, readStack } from '../../../../lib/features/stacks/compose/stack.js'
import { testDriver } from '../../../../lib/lab/testing/driver-suite.js'
import type { SuiteTest } from '../../../../lib/lab/testing/suite-test.js'
import {
  abilitiesOf,
  abilityNamesOf,
  type Declarations,
  kubernetesAbilities,
  unmetNeed,
} from '../../../../lib/model/nodes/driver-abilities.js'
import { hostsIn } from '../../../../lib/model/spec/remote-needs.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { TaskTemplate } from '../../../../lib/model/spec/service.js'
import { declarationsOf } from '../../../../lib/runtime/drivers/declaration.js'
import { type DriverAbility, dockerDriver, inlineDriver, processDriver } from '../../../../lib/runtime/drivers/index.js'

const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const

t.test('the built-in drivers declare what is assumed of them, so their nodes record nothing new', async (t) => {
  const drivers = [dockerDriver(), processDriver(), inlineDriver({ functions: {} })]
  t.ok(drivers.every(({ abilities }) => abilities !== undefined))
  t.strictSame(declarationsOf(drivers), {})
})

t.test(
  'a driver keeps its abilities under another name, but only a peer’s first driver with a store keeps that ability',
  async (t) => {
    const declared = declarationsOf([
      { ...dockerDriver(), name: 'first' },
      { ...dockerDriver(), name: 'second' },
    ])
    t.strictSame(abilitiesOf('first', declared), abilitiesOf('docker'))
    t.strictSame(abilitiesOf('second', declared), { ...abilitiesOf('docker'), store: false })
  },
)

t.test(
  'unknown abilities of a later release are ignored, and a driver may be named like a property of every object',
  async (t) => {
    t.strictSame(abilityNamesOf(abilitiesOf('mine', { mine: ['gpus', 'exec'] })), ['exec'])
    t.ok(abilitiesOf('constructor', {}).isAssumed)
  },
)

t.test('a task needs of its driver what its spec uses', async (t) => {
  // Columns: the task, the abilities that the driver declares, and what it lacks for that task.
  const cases: readonly (readonly [TaskTemplate, readonly DriverAbility[] | undefined, string | undefined])[] = [
    [{ image: 'web' }, [], 'runs no image'],
    [{ image: 'web' }, ['images'], undefined],
    [{ image: 'web', mounts }, ['images'], 'mounts no volume or directory'],
    [{ mounts }, ['mounts'], undefined],
    [{ mounts }, undefined, 'mounts no volume or directory'],
    [{ health: { command: ['true'] } }, [], 'runs no health command; use an http or tcp check'],
    [{ image: 'web', networks: ['back'] }, ['images'], 'cannot join the network back'],
    [{ image: 'web', networks: ['shop_default'] }, ['images'], undefined],
    [{ networks: ['back'], resources: { limit: { cpus: 1 } } }, [], undefined],
    [{ image: 'web', mounts: [{ type: 'tmpfs', target: '/tmp' }] }, kubernetesAbilities, undefined],
    [{ image: 'web', mounts }, kubernetesAbilities, 'mounts no volume or directory'],
    [{ command: ['serve'] }, kubernetesAbilities, 'needs an image'],
    [{ image: 'web', localImage: { name: 'web', ids: {} } }, kubernetesAbilities, 'runs only images from a registry'],
    [{ image: 'web', selfFenceAfterMs: 9_000 }, kubernetesAbilities, 'cannot promise to stop a task in time'],
    [{ image: 'web', mounts, networks: ['back'], health: { command: ['true'] } }, undefined, undefined],
  ]
  for (const [task, declared, lack] of cases) {
    const { resolved } = resolveServiceSpec({ name: 'web', task: { driver: 'mine', ...task } })
    const found = unmetNeed(resolved.task, abilitiesOf('mine', declared && { mine: declared }))
    t.equal(found, lack && `the mine driver ${lack}`, JSON.stringify([task, declared]))
  }
})

t.test('a remote driver cannot run a task outside the default namespace', async (t) => {
  const can = abilitiesOf('mine', { mine: kubernetesAbilities })
  t.match(unmetNeed({ driver: 'mine', image: 'web', namespace: 'team' }, can), /only tasks of the namespace default/)
})

t.test('hostsIn finds a name in a variable or command only where it is used as a host name', async (t) => {
  const uses = [
    'URL=postgres://u:p@db:5432/x',
    'U=http://DB',
    'DB_HOST=db',
    'PEERS=a:9092,db:9092',
    'psql --host db',
    'X=db:6379',
  ]
  const others = [
    'USER=db',
    'U=postgres://db:123@other/db',
    'HOST=db.default.svc',
    'U=http://db.example/',
    'I=db:7',
    'rake db:migrate',
  ]
  for (const text of uses) t.ok(hostsIn(text).includes('db'), text)
  for (const text of others) t.notOk(hostsIn(text).includes('db'), text)
  const pieces = fc.array(fc.constantFrom('db', 'x', ':', '://', '@', '=', ' ', '80', 'host', '.', '/'), { maxLength: 30 })
  const isFound = (parts: string[]) => hostsIn(parts.join('')).every((host) => host !== '' && parts.join('').includes(host))
  await fc.assert(fc.property(pieces, isFound), { seed: 1, numRuns: 200 })
})

t.test(
  'without a cluster, a stack file that names kubernetes keeps its image, and one without an image is read as before',
  async (t) => {
    const taskOf = (keys: string) =>
      parseStack(`services: {a: {${keys}, x-skein-driver: kubernetes}}`, { stack: 's', dir: '/', env: {} }).services[0]?.task
    t.match(taskOf('image: web'), { driver: 'kubernetes', image: 'web' })
    t.strictSame(taskOf('command: serve, healthcheck: {test: ls}'), { driver: 'kubernetes', command: ['serve'] })
  },
)

t.test('no built-in driver takes mounts without an image', async (t) => {
  for (const driver of ['process', 'inline', 'docker'])
    t.throws(() => resolveServiceSpec({ name: 'web', task: { driver, command: ['x'], mounts } }), /applies only to containers/)
})

t.test('a stack file gives its image to a driver that declares images', async (t) => {
  const text = 'services: {a: {image: web, command: serve, volumes: [/data], x-skein-driver: mine}}'
  const taskWith = (drivers: Declarations) => {
    const context = {
      stack: 's',
      dir: '/',
      home: undefined,
      variables: new Variables({}),
      contents: new ReferencedFiles(),
      drivers,
    }
    return readStack([{ file: '', text }], { ...context, dialect: 'swarm' }).services[0]?.task
  }
  t.match(taskWith({ mine: ['images', 'mounts'] }), { driver: 'mine', image: 'web', mounts: [{ target: '/data' }] })
  t.strictSame(taskWith({}), { driver: 'mine', command: ['serve'] }, 'and only the command to one that declares nothing')
})

t.test('testDriver fails a driver that declares more than it does', async (t) => {
  const failed: string[] = []
  const record = (isFine: unknown, message = ''): unknown => isFine || failed.push(message.split(':')[0] ?? '')
  // `testDriver` is the conformance suite for drivers. Run only its test of declared abilities, and collect the ability that each
  // failed assertion names.
  const spy: SuiteTest = {
    test: async (name, body) => name.includes('declares') && (await body(spy)),
    equal: (found, wanted, message?: string) => record(found === wanted, message),
    ok: (found, message?: string) => record(found, message),
  }
  const driver = inlineDriver({
    functions: {
      sleep: ({ log, signal }) => {
        log('ready')
        return new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))
      },
    },
  })
  const abilities = ['recover', 'images', 'exec', 'stats', 'limits', 'mounts'] as const
  const unused = (): string[] => []
  const commands = { sleep: ['sleep'], ignoreStop: [], missing: [], exit: unused, print: unused, flood: unused, printEnv: unused }
  await testDriver(spy, { name: 'boaster', make: () => ({ ...driver, abilities }), commands, logBytesMax: 1 })
  t.strictSame(failed, abilities)
})
