/**
 * Tests which "reading" a stack gets: whether its files are interpreted by Swarm's rules or by Compose's.
 * `--mode compose --reading swarm` reproduces a stack that 0.7.0 deployed. `differing` holds projects that the two readings
 * interpret differently. In `envFile`, the variable A is `db` by Compose's rules, and `local` by Swarm's.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadStack } from '../../../../lib/features/stacks/compose/index.js'
import type { Client } from '../../../../lib/index.js'
import { modeOfService } from '../../../../lib/model/stacks/stack-mode.js'
import { type Case, differing } from '../../../cluster/features/stacks/compose/readings/cases.js'
import { specsIn, startSite } from './readings-support.js'

const envFile = differing["an override's env_file"] as Case
/**
 * Each service as its name, its mode and the value of A. The mode (`compose` or `swarm`) decides how a stack runs, and is
 * separate from its reading.
 */
const stateOf = async (client: Client) =>
  (await specsIn(client)).map((spec) => `${spec.name} ${modeOfService(spec)} ${spec.task.env?.A}`).join()

t.test("Compose's rules apply however Compose mode was chosen, and a later deploy needs no flag", async (t) => {
  const { client, cwd, run } = await startSite(t, envFile)
  const file = ['compose.yaml', 'compose.override.yaml']
  const answers = ['compose\n', 'y\n']
  for (const [way, deploy] of Object.entries({
    'skein compose': () => run('compose up -d'),
    '--mode': () => run('deploy -y --mode compose'),
    'the prompt': () => run('deploy', { isTyped: true, readStdin: async () => Buffer.from(answers.shift() ?? '') }),
    'the option': () => client.stacks.deploy({ file, cwd }, { mode: 'compose' }),
    'a loaded stack': async () => client.stacks.deploy({ loaded: await loadStack(file, { cwd }) }, { mode: 'compose' }),
  })) {
    await deploy()
    t.equal(await stateOf(client), 'shop_web compose db', way)
    t.match((await run('deploy')).err, 'nothing changes')
    t.match(await client.stacks.plan({ loaded: await loadStack(file, { cwd }) }), { hasChanges: false })
    await client.stacks.remove('shop')
  }
  const changed = { ...(await loadStack(file, { cwd })), leftOut: ['shop_other'] }
  await client.stacks.deploy({ loaded: changed }, { mode: 'compose' })
  t.equal(await stateOf(client), 'shop_web compose local', 'a stack that a program has changed is deployed as it is')
  await run('deploy -y --reading compose')
  const edited = changed.services.map((spec) => ({ ...spec, labels: { ...spec.labels, team: 'a' } }))
  await client.stacks.deploy({ loaded: { ...changed, services: edited } })
  t.equal(await stateOf(client), 'shop_web compose db', "a program's changes are applied to the stack's reading")
  t.match((await client.services.get('shop_web')).spec.labels, { team: 'a' })
})

for (const mode of ['compose', 'swarm'])
  t.test(`an earlier stack in ${mode} mode keeps its reading until the opt-in, and both survive down`, async (t) => {
    const { client, run } = await startSite(t, envFile)
    await run(`deploy -y --mode ${mode} --reading swarm`)
    for (const line of [`deploy -y --mode ${mode}`, 'compose up -d', 'compose down', 'compose up -d']) {
      const { err } = await run(line)
      if (line === 'compose down') continue
      t.match(err, /--reading compose.*Compose gives another value to A/s, line)
      t.equal(await stateOf(client), `shop_web ${mode} local`)
    }
    await run('compose --reading compose up -d')
    for (const line of ['deploy -y', 'compose up -d']) {
      await run('compose down')
      t.notMatch((await run(line)).err, /another value/, line)
      t.equal(await stateOf(client), `shop_web ${mode} db`)
    }
  })

t.test('an earlier stack keeps its name, also after the opt-in', async (t) => {
  const { client, run } = await startSite(t, differing['capitals in the name'] as Case)
  await run('deploy -y --mode compose --reading swarm')
  for (const line of ['compose up -d', 'deploy -y --reading compose', 'compose down', 'compose up -d', 'deploy -y'])
    await run(line)
  t.match(await specsIn(client), { length: 1, 0: { name: 'MyShop_web', task: { mounts: [{ source: 'MyShop_data' }] } } })
})

t.test('skein compose does not bring the development override to a stack that was deployed with -c', async (t) => {
  const { client, run } = await startSite(t, differing['COMPOSE_FILE in .env'] as Case)
  for (const before of ['compose ps', 'compose down']) {
    await run('deploy -y -c compose.yaml -c prod.yaml --mode compose --reading swarm')
    await run(before)
    await run('compose up -d')
    t.equal(await stateOf(client), 'shop_web compose prod', before)
  }
})

t.test('down needs neither env files nor the files of secrets', async (t) => {
  const { client, cwd, run } = await startSite(t, envFile)
  await run('compose up -d')
  writeFileSync(join(cwd, 'compose.override.yaml'), 'services: {web: {env_file: none}}\nsecrets: {key: {file: none}}')
  await run('compose down')
  t.equal(await stateOf(client), '')
})
