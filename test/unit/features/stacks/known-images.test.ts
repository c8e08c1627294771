/**
 * Tests `withKnownImages`, with which a deploy reuses the images that the stack already has, instead of resolving tags or
 * building again. Each row has a title, a service, its image in the file, the pull or build policy, and the expected image.
 */
import t from 'tap'
import { withKnownImages } from '../../../../lib/features/stacks/images/known.js'

const digest = (digit: number) => `sha256:${String(digit).repeat(64)}`
/** An image that skein built. `stored` is its digest in the cluster's own image store. */
const built = (digit: number) => ({ image: 'app', localImage: { name: 'app', ids: {}, stored: digest(digit) } })
/**
 * The exact image (`pin`) that the cluster has recorded for each service. A prepared one was pulled in advance for the next
 * deploy. The last exists only in the engine of h1.
 */
const images = [
  { service: 'pulled', pin: { image: `redis:7@${digest(2)}` }, isPrepared: true },
  { service: 'pulled', pin: { image: `redis:7@${digest(1)}` } },
  { service: 'db', pin: { image: `postgres:16@${digest(3)}` } },
  { service: 'app', pin: built(4) },
  {
    service: 'promoted',
    pin: { image: `mine@${digest(6)}`, localImage: { name: `mine@${digest(6)}`, ids: {}, stored: digest(6) } },
  },
  { service: 'local', pin: { image: 'mine', localImage: { name: 'mine', ids: { h1: digest(5) } } } },
]

for (const [title, name, image, policy, expected] of [
  ['a tag keeps its digest', 'db', 'postgres:16', {}, `postgres:16@${digest(3)}`],
  ['a tag keeps its digest under its full name', 'db', 'docker.io/library/postgres:16', {}, `postgres:16@${digest(3)}`],
  ['another tag is resolved', 'db', 'postgres:17', {}, 'postgres:17'],
  ['pull: always resolves the tag again', 'db', 'postgres:16', { pull: 'always' }, 'postgres:16'],
  ["the file's digest wins", 'db', `postgres:16@${digest(9)}`, {}, `postgres:16@${digest(9)}`],
  ['an image pulled in advance wins over the deployed one', 'pulled', 'redis:7', {}, `redis:7@${digest(2)}`],
  ["a new service gets the stack's image", 'new', 'postgres:16', {}, `postgres:16@${digest(3)}`],
  ['a local image is looked up again', 'local', 'mine', {}, 'mine'],
  ['a built image is kept', 'app', 'app', {}, digest(4)],
  ['another service with the same tag shares the built image', 'worker', 'app', {}, digest(4)],
  ['a requested build replaces the built image', 'app', 'app', { build: true }, 'app'],
] as const)
  t.test(title, async (t) => {
    const services = [{ name, task: { image } }, ...(name === 'app' ? [] : [{ name: 'app', task: { image: 'app' } }])]
    const stack = withKnownImages({ services, builds: [{ service: 'app' }] } as never, { images } as never, {
      pull: 'missing',
      build: 'missing',
      ...policy,
    })
    const { task } = stack.services[0]!
    t.equal(task.localImage?.stored ?? task.image, expected)
    t.equal(stack.builds.length, 'build' in policy ? 1 : 0)
  })
