/**
 * Races two or three deploys of one stack on a simulated cluster, with slow builds, prunes, renames, bad versions and killed
 * clients. The deploy that began last must succeed, unless it has a bad version, and the stack must then match its file.
 */
import { deepStrictEqual, ok } from 'node:assert'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { randomBelow } from '../../../../../lib/base/random.js'
import { isOvertaken } from '../../../../../lib/features/stacks/run/place-in-line.js'
import { traitsOf } from '../../../../../lib/protocol/contract/control.js'
import { tagOf } from '../../../drill/simulated/programs.js'
import { type DeploySite, fileOf, forever, onSite } from './site.js'

/** The image tag of each service. The tag `bad` crashes. */
type Versions = Readonly<Record<string, string>>
type Ending = 'succeeded' | 'overtaken' | 'failed' | 'killed'

interface DeployOptions {
  readonly isLast: boolean
  readonly confirms: boolean
}

/** The options of `skein deploy --yes`. */
const yes = { confirm: () => true, acceptsAny: true }
const initial: Versions = { web: 'v0', db: 'v0', mailer: 'v0' }

/** Resolves with how the deploys ended. */
export async function race(seed: number): Promise<readonly Ending[]> {
  const endings: Promise<Ending>[] = []
  await onSite(seed, async (site) => {
    const { random } = site.time
    await site.client().stacks.deploy(fileOf(initial))
    let versions = initial
    for (let left = 2 + randomBelow(random, 2); left > 0; left--) {
      versions = random() < 0.2 ? initial : randomlyEdited(site, versions)
      const { begun, ended } = start(site, `deploy ${endings.length + 1}`, versions, {
        isLast: left === 1,
        confirms: seed % 2 === 0,
      })
      endings.push(ended)
      await begun
      if (left > 1) await site.sleep(3_000 * random() ** 2)
    }
    const last = await endings.at(-1)
    ok(last === 'succeeded' || (last === 'failed' && Object.values(versions).includes('bad')), `the last deploy has ${last}`)
    if (last === 'succeeded') await expectStack(site, versions)
    await Promise.all(endings)
    await site.sleep(5_000)
    if (last !== 'succeeded') return
    await expectStack(site, versions)
    deepStrictEqual(site.running(), namesOf(versions))
  })
  return await Promise.all(endings)
}

/** Randomly changes image tags, adds or drops services, and renames the database. `built` is a service that needs a build. */
function randomlyEdited({ time: { random } }: DeploySite, was: Versions): Versions {
  const db = random() < 0.4 ? `db${randomBelow(random, 2)}` : (Object.keys(was).find((name) => name.startsWith('db')) as string)
  const names = ['web', db, ...(random() < 0.5 ? ['mailer'] : []), ...(random() < 0.35 ? ['built'] : [])]
  const versionOf = (name: string): string => {
    if (was[name] !== 'bad' && random() < 0.6) return was[name] ?? 'v0'
    return random() < 0.2 ? 'bad' : `v${randomBelow(random, 3)}`
  }
  return Object.fromEntries(names.map((name) => [name, versionOf(name)]))
}

/**
 * Starts one deploy. `begun` resolves once it has its place in the order of deploys (`releases.enter`). The last deploy prunes
 * and is not killed. Any client may stall for longer than its claim on the stack lasts.
 */
function start(site: DeploySite, name: string, versions: Versions, { isLast, confirms }: DeployOptions) {
  const { random } = site.time
  const [begun, killed] = [Promise.withResolvers<void>(), Promise.withResolvers<Ending>()]
  const o = { prune: isLast || random() < 0.7, wait: isLast || random() < 0.85 }
  let writesLeft = !isLast && random() < 0.3 ? 2 + randomBelow(random, 8) : Infinity
  // The arguments are a hook before each RPC, and one after it.
  const { stacks } = site.client(
    async (method) => {
      const isWrite = traitsOf(method).effect === 'write'
      if (isWrite) writesLeft--
      if (writesLeft < 0) killed.resolve('killed')
      if (writesLeft < 0) await forever
      if (isWrite) await site.sleep(random() < 0.02 ? 12_000 : 200 * random() ** 3)
      if (method === 'builds.read') await site.sleep(6_000 * random())
      if (isWrite) site.record(`${name}: ${method}`)
    },
    (method) => method === 'releases.enter' && begun.resolve(),
  )
  site.record(`${name}: ${JSON.stringify({ ...versions, ...o })}`)
  const ended = stacks.deploy(fileOf(versions), { ...o, ...(confirms && yes) }).then(
    (): Ending => 'succeeded',
    (error: unknown): Ending => {
      if (!(error instanceof SkeinError)) throw error
      site.record(`${name}: ${error.message}`)
      return isOvertaken(error) ? 'overtaken' : 'failed'
    },
  )
  return { begun: Promise.race([begun.promise, ended]), ended: Promise.race([ended, killed.promise]) }
}

async function expectStack(site: DeploySite, versions: Versions): Promise<void> {
  const { items } = await site.client().services.list()
  deepStrictEqual(
    items.map(({ name, spec, desired }) => `${name}:${tagOf(spec.task.image)} ${desired}`).sort(),
    namesOf(versions).map((each) => `${each} 1`),
  )
}

function namesOf(versions: Versions): readonly string[] {
  return Object.entries(versions)
    .map(([name, version]) => `app_${name}:${version}`)
    .sort()
}
