/**
 * Tests disaster recovery with `skein up --restore` when it is killed midway, or meets damaged backup objects, existing data or
 * unsuitable nodes. All tests restore one backup of three volumes, on real Docker engines in a sandbox (the lab). `startUp` runs
 * `skein up`, and `prints` waits for its output.
 */
import '../../../support/short-watch.js'
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { containersOf, runIn } from '../../../support/engine-cli.js'
import { upInLab } from '../../../support/lab-peer.js'
import { killContainers, skeinAt, startUp } from './support.js'

const lab = await enterLab()
t.setTimeout(850_000)
const [here, far] = await Promise.all([lab.sharedEngine(), lab.sharedEngine('far')])
const target = lab.dir()
const restore = `--restore file://${target} --invite`
const allRestored = /restored all data from \S+/
const volumeDir = (name: string): string => `${here.dir}/data/volumes/${name}/_data`

const first = await upInLab(here, 'old', ['--label', 'disk=fast'])
{
  await using cluster = await connect(first.invite?.manager ?? '')
  for (const name of ['big', 'small', 'picky']) {
    // A task that ever starts without its data leaves a trace.
    const command = ['sh', '-c', '[ -e /data/whole ] || touch /data/empty-start; exec sleep 9999']
    const task = {
      image: 'busybox',
      command,
      stopGraceMs: 0,
      mounts: [{ type: 'volume', source: name, target: '/data' } as const],
    }
    const constraints = name === 'picky' ? ['node.labels.disk == fast'] : []
    await cluster.services.create({ name, task, placement: { constraints } }, { wait: true })
    const fill = `head -c ${name === 'big' ? 80_000_000 : 1_000} /dev/urandom > bytes; md5sum bytes > whole; rm empty-start`
    await runIn(here, name, `cd /data; ${fill}`)
  }
}
t.match(await skeinAt(here, 'old')(`backup --to file://${target}`), { code: 0 })
await first.end('SIGKILL')

t.beforeEach(async () => {
  for (const engine of [here, far]) await killContainers(engine)
  // Requesting a shared engine again removes its containers, volumes and networks.
  await Promise.all([lab.sharedEngine(), lab.sharedEngine('far')])
  rmSync(join(here.dir, 'new'), { recursive: true, force: true })
})

async function isIntact(service: string, engine = here): Promise<boolean> {
  await eventually(`${service} runs`, async () => (await containersOf(engine, service)).length > 0)
  return (await runIn(engine, service, 'cd /data; md5sum -c whole; ls empty-start 2>/dev/null')) === 'bytes: OK'
}

/** The moments at which the restore is killed, each with a test of whether it has come. */
const killPoints: Readonly<Record<string, (output: string) => boolean>> = {
  'the data directory is being created': () => existsSync(join(here.dir, 'new', 'db')),
  'the peer has started': (output) => output.includes('is a manager'),
  'the plan is shown': (output) => output.includes('→'),
  'a volume is half written': () => existsSync(join(volumeDir('big'), 'bytes')),
  'one volume is back': (output) => output.includes('restored on'),
}

for (const [moment, hasCome] of Object.entries(killPoints))
  t.test(`the same command goes on after a kill when ${moment}`, async (t) => {
    const flags = `${restore} --label disk=fast`
    const killed = startUp(t, here, 'new', flags)
    while (!hasCome(killed.output())) await sleep(2)
    await killed.kill()
    await startUp(t, here, 'new', flags).prints(allRestored)
    for (const service of ['big', 'small', 'picky']) t.ok(await isIntact(service), service)
    t.match((await skeinAt(here, 'new')('volume snapshot ls --quiet')).text, /^\s*$/, 'nothing is left over')
  })

t.test('a volume waits for a node that meets its constraints, and existing data is not replaced', async (t) => {
  await here.docker.createVolume({ Name: 'small' })
  writeFileSync(join(volumeDir('small'), 'mine'), 'kept')
  const up = startUp(t, here, 'new', restore)
  await up.prints(/big: restored on new/)
  t.match(up.output(), /picky: no node meets node.labels.disk == fast/)
  t.match(up.output(), /small: old → waits: new already has a volume small/)
  t.strictSame(readdirSync(volumeDir('small')), ['mine'])
  t.strictSame(await containersOf(here, 'small'), [])
  // A node that joins under the name `old` inherits that node's label disk=fast.
  rmSync(join(far.dir, 'old'), { recursive: true, force: true })
  startUp(t, far, 'old', `--join ${(await up.prints(/a worker: .* --join (\S+)/))[1]}`)
  t.ok(await isIntact('picky', far))
  await here.docker.getVolume('small').remove()
  await up.prints(allRestored)
  t.ok(await isIntact('small', far))
})

const objects = execFileSync('find', [target, '-type', 'f', '-size', '+4M'], { encoding: 'utf8' }).trim().split('\n').sort()
/** Two stored chunks of the volume `big` that have the same size. */
const [one = '', other = ''] = objects.filter((each) => statSync(each).size === statSync(objects[1] ?? '').size).slice(-2)
const swap = (): void => {
  for (const [from, to] of [
    [one, `${target}/aside`],
    [other, one],
    [`${target}/aside`, other],
  ] as const)
    renameSync(from, to)
}
const flip = (): void =>
  writeFileSync(
    one,
    readFileSync(one).map((byte, at) => (at === 100_000 ? byte ^ 1 : byte)),
  )

// Each of these undoes its own damage when it is called again.
for (const [fault, toggleDamage] of Object.entries({ swapped: swap, changed: flip }))
  t.test(`a ${fault} object is named, and its half restored volume is not used`, async (t) => {
    toggleDamage()
    const up = startUp(t, here, 'new', `${restore} --label disk=fast`)
    t.match((await up.prints(/big is not restored.*/).finally(toggleDamage))[0], one.slice(target.length + 1))
    await up.prints(/another backup with skein volume restore big --from/)
    t.ok(await isIntact('small'), 'the other data returns')
    t.strictSame(await containersOf(here, 'big'), [])
    const skein = skeinAt(here, 'new')
    t.match(await skein('volume bind big new'), { text: /half restored/ })
    t.match(await skein(`volume restore big --from file://${target}`), { code: 0 })
    t.ok(await isIntact('big'), 'the repaired backup restores it')
  })

t.test('a missing object is reported before the cluster is bootstrapped', async (t) => {
  renameSync(one, `${target}/aside`)
  const up = startUp(t, here, 'new', restore)
  t.not(await up.exited.finally(() => renameSync(`${target}/aside`, one)), 0)
  t.match(up.output(), one.slice(target.length + 1))
  t.notOk(existsSync(join(here.dir, 'new', 'identity.json')))
})

t.test('the directory of another cluster is refused', async (t) => {
  const up = startUp(t, here, 'old', restore)
  t.not(await up.exited, 0)
  t.match(up.output(), /is not empty.*Nothing in it was changed/)
})
